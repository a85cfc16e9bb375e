/**
 * Confluent's compatibility rules for Protobuf, one by one. In the table `{...}` is the message M of a proto3 file, and
 * `2{...}` of a proto2 file; all import other.proto and some built-in files.
 */
import { protobuf } from '../../../../src/schemas/registry/formats/protobuf/index.ts';
import { testPairs } from './pairs.ts';

const OTHER = `syntax = "proto3"; package other;
  message O { int32 a = 1; } message P { int32 a = 1; } enum C { RED = 0; }`;

const IMPORTS = [
  'other',
  'google/protobuf/timestamp',
  'google/protobuf/duration',
  'google/protobuf/struct',
  'google/type/date',
  'confluent/type/decimal',
]
  .map((path) => `import "${path}.proto";`)
  .join(' ');

testPairs(
  {
    format: protobuf,
    references: [{ name: 'other.proto', schema: OTHER }],
    schema: (cell) =>
      cell.replace(/^(2?)(.*)/, (_, two, rest) => {
        const syntax = `syntax = "proto${two === '2' ? 2 : 3}"; ${IMPORTS} `;
        return syntax + (rest.startsWith('{') ? `message M ${rest}` : rest);
      }),
  },
  `
  # Equal fields
  {int32 a=1;}                       {int32 a=1;}                       ok                ok
  {int32 a=1;string b=2;}            {string b=2;int32 a=1;}            ok                ok
  {int32 a=1;}                       {int32 b=1;}                       ok                ok
  2{optional int32 a=1;}             {int32 a=1;}                       ok                ok

  # Fields that one side lacks
  {int32 a=1;}                       {}                                 ok                ok
  {int32 a=1;int32 b=2;}             {int32 a=1;}                       ok                ok
  {int32 a=1;}                       {int32 a=2;}                       ok                ok
  {int32 a=1;}                       {string b=2;}                      ok                ok
  2{required int32 a=1;}             2{}                                M.a               M.a
  2{required int32 a=1;}             2{required int32 a=2;}             M.a               M.a
  2{optional int32 a=1;}             2{}                                ok                ok
  2{repeated int32 a=1;}             2{}                                ok                ok

  # Integers of variable length are encoded alike
  {int64 a=1;}                       {int32 a=1;}                       ok                ok
  {uint32 a=1;}                      {int32 a=1;}                       ok                ok
  {uint64 a=1;}                      {int32 a=1;}                       ok                ok
  {bool a=1;}                        {int32 a=1;}                       ok                ok
  {uint32 a=1;}                      {int64 a=1;}                       ok                ok
  {uint64 a=1;}                      {int64 a=1;}                       ok                ok
  {bool a=1;}                        {int64 a=1;}                       ok                ok
  {uint64 a=1;}                      {uint32 a=1;}                      ok                ok
  {bool a=1;}                        {uint32 a=1;}                      ok                ok
  {bool a=1;}                        {uint64 a=1;}                      ok                ok
  {E a=1;enum E{X=0;}}               {int32 a=1;}                       ok                ok
  {E a=1;enum E{X=0;}}               {int64 a=1;}                       ok                ok
  {E a=1;enum E{X=0;}}               {bool a=1;}                        ok                ok

  # Others only like their own kind
  {sint64 a=1;}                      {sint32 a=1;}                      ok                ok
  {sfixed32 a=1;}                    {fixed32 a=1;}                     ok                ok
  {sfixed64 a=1;}                    {fixed64 a=1;}                     ok                ok
  {string a=1;}                      {bytes a=1;}                       ok                ok
  {sint32 a=1;}                      {int32 a=1;}                       M.a               M.a
  {sint64 a=1;}                      {int64 a=1;}                       M.a               M.a
  {sint32 a=1;}                      {bool a=1;}                        M.a               M.a
  {sint32 a=1;}                      {E a=1;enum E{X=0;}}               M.a               M.a
  {fixed32 a=1;}                     {int32 a=1;}                       M.a               M.a
  {fixed32 a=1;}                     {uint32 a=1;}                      M.a               M.a
  {sfixed32 a=1;}                    {sint32 a=1;}                      M.a               M.a
  {fixed64 a=1;}                     {int64 a=1;}                       M.a               M.a
  {fixed64 a=1;}                     {fixed32 a=1;}                     M.a               M.a
  {sfixed64 a=1;}                    {sfixed32 a=1;}                    M.a               M.a
  {float a=1;}                       {fixed32 a=1;}                     M.a               M.a
  {float a=1;}                       {double a=1;}                      M.a               M.a
  {float a=1;}                       {int32 a=1;}                       M.a               M.a
  {double a=1;}                      {fixed64 a=1;}                     M.a               M.a
  {double a=1;}                      {int64 a=1;}                       M.a               M.a
  {string a=1;}                      {int32 a=1;}                       M.a               M.a
  {string a=1;}                      {double a=1;}                      M.a               M.a
  {bytes a=1;}                       {int32 a=1;}                       M.a               M.a
  {bytes a=1;}                       {fixed32 a=1;}                     M.a               M.a
  {string a=1;}                      {E a=1;enum E{X=0;}}               M.a               M.a
  {string a=1;string b=2;}           {int32 a=1;int32 b=2;}             M.a M.b           M.a M.b
  {string b=1;}                      {int32 a=1;}                       M.a               M.b

  # Several changes at once
  {int64 a=1;string b=2;}            {int32 a=1;bytes b=2;bool c=3;}    ok                ok
  {int32 a=1;string b=2;}            {string a=2;int32 b=1;}            ok                ok
  {int32 a=1;string b=2;}            {string a=1;int32 b=2;}            M.a M.b           M.a M.b
  {sint32 a=1;N b=2;message N{}}     {int32 a=1;N b=2;message N{}}      M.a               M.a

  # Labels
  {repeated string a=1;}             {optional string a=1;}             ok                ok
  {repeated bytes a=1;}              {optional bytes a=1;}              ok                ok
  {repeated int32 a=1;}              {optional int32 a=1;}              M.a               M.a
  {repeated double a=1;}             {optional double a=1;}             M.a               M.a
  {repeated bool a=1;}               {optional int32 a=1;}              M.a               M.a
  {repeated E a=1;enum E{X=0;}}      {optional E a=1;enum E{X=0;}}      M.a               M.a
  {optional int32 a=1;}              {int32 a=1;}                       ok                ok
  {repeated N a=1;message N{}}       {optional N a=1;message N{}}       ok                ok
  2{required string a=1;}            2{optional string a=1;}            ok                ok
  2{required int32 a=1;}             2{optional int32 a=1;}             M.a               M.a

  # Messages as fields
  {N a=1;message N{}}                {N a=1;message N{}}                ok                ok
  {N a=1;message N{}}                {O a=1;message O{}}                M.a M.O           M.a M.N
  {N a=1;message N{}}                {N a=1;message N{} message O{}}    M.O               ok
  {N a=1;message N{}}                {int32 a=1;}                       M.a               M.a M.N
  {N a=1;message N{}}                {string a=1;}                      M.a               M.a M.N
  {N a=1;message N{}}                {bytes a=1;}                       M.a               M.a M.N
  {N a=1;message N{}}                {N a=1;enum N{X=0;}}               M.a               M.a M.N
  {N a=1;message N{int32 x=1;}}      {N a=1;message N{string x=1;}}     M.N.x             M.N.x
  {N a=1;message N{int32 x=1;}}      {N a=1;message N{}}                ok                ok
  {N a=1;message N{}}                {M.N a=1;message N{}}              ok                ok
  {N a=1;message N{}}                {.M.N a=1;message N{}}             ok                ok
  {M a=1;}                           {M a=1;}                           ok                ok
  {M a=1;int32 b=2;}                 {M a=1;string b=2;}                M.b               M.b
  {M a=1;}                           {repeated M a=1;}                  ok                ok

  {N a=1;message N{O b=1;message O{int32 c=1;}}}  {N a=1;message N{O b=1;message O{string c=1;}}}  M.N.O.c  M.N.O.c
  {repeated N a=1;message N{}}       {repeated int32 a=1;}              M.a               M.a M.N
  {repeated M a=1;}                  {map<int32,M> a=1;}                M.a               M.a

  # Maps
  {map<string,int32> a=1;}           {map<string,int32> a=1;}           ok                ok
  {map<string,int64> a=1;}           {map<string,int32> a=1;}           ok                ok
  {map<string,string> a=1;}          {map<string,int32> a=1;}           M.a               M.a
  {map<int32,string> a=1;}           {map<int64,string> a=1;}           ok                ok
  {map<int32,string> a=1;}           {map<string,string> a=1;}          M.a               M.a
  {map<int32,string> a=1;}           {map<string,int32> a=1;}           M.a               M.a
  {map<string,int32> a=1;}           {int32 a=1;}                       M.a               M.a
  {map<string,int32> a=1;}           {N a=1;message N{}}                M.a M.N           M.a
  {map<string,N> a=1;message N{}}    {map<string,N> a=1;message N{}}    ok                ok
  {map<string,N> a=1;message N{}}    {map<string,M.N> a=1;message N{}}  ok                ok
  {map<string,N> a=1;message N{}}    {map<string,O> a=1;message O{}}    M.a M.O           M.a M.N

  {map<string,bytes> a=1;}           {map<string,string> a=1;}          ok                ok
  {map<string,sint32> a=1;}          {map<string,int32> a=1;}           M.a               M.a
  {map<string,E> a=1;enum E{X=0;}}   {map<string,int32> a=1;}           ok                ok
  {map<bool,string> a=1;}            {map<int32,string> a=1;}           ok                ok
  {map<fixed32,string> a=1;}         {map<int32,string> a=1;}           M.a               M.a
  {map<string,M> a=1;}               {map<string,M> a=1;}               ok                ok
  {map<string,M> a=1;}               {map<string,string> a=1;}          M.a               M.a
  {map<string,string> a=1;}          {repeated string a=1;}             M.a               M.a
  {oneof o{string b=2;}map<string,int32> a=1;}  {map<string,int32> a=1;}  ok              ok

  # Enums
  {E a=1;enum E{X=0;}}               {E a=1;enum E{X=0;}}               ok                ok
  {E a=1;enum E{X=0;}}               {E a=1;enum E{Y=0;}}               ok                ok
  {E a=1;enum E{X=0;}}               {E a=1;enum E{X=0;Y=1;}}           ok                ok
  {E a=1;enum E{X=0;}}               {F a=1;enum F{X=0;}}               ok                ok
  {enum E{X=0;}}                     {}                                 ok                ok

  {E a=1;enum E{X=0;}}               {repeated E a=1;enum E{X=0;}}      ok                ok
  {E a=1;enum E{X=0;}}               {sint32 a=1;}                      M.a               M.a
  {E a=1;enum E{X=0;}}               {fixed32 a=1;}                     M.a               M.a
  {E a=1;enum E{X=0;}}               {bytes a=1;}                       M.a               M.a
  {E a=1;} enum E{X=0;}              {E a=1;enum E{X=0;}}               ok                ok
  {E a=1;} enum E{X=0;}              {N a=1;} message N{}               M.a N             M.a

  # Into a oneof
  {oneof o{int32 a=1;}}              {int32 a=1;}                       ok                ok
  {oneof o{int32 a=1;int32 b=2;}}    {int32 a=1;}                       ok                M.b
  {oneof o{int32 a=1;int32 b=2;}}    {int32 a=1;int32 b=2;}             M.o               M.a M.b
  {oneof o{int32 a=1;int32 b=2;}}    {int32 b=2;oneof o{int32 a=1;}}    M.o               M.b
  {oneof o{int32 a=1;string b=2;}}   {int32 a=1;int32 b=2;}             M.o M.b           M.a M.b
  {oneof o{int32 a=1;int32 b=2;int32 c=3;}}  {int32 a=1;int32 b=2;int32 c=3;}  M.o        M.a M.b M.c

  # Fields of a oneof
  {oneof o{int32 a=1;}}              {oneof o{int32 a=1;}}              ok                ok
  {oneof o{int32 a=1;}}              {oneof p{int32 a=1;}}              ok                ok
  {oneof o{int32 a=1;}}              {}                                 ok                ok
  {oneof o{int32 a=1;}}              {oneof o{string a=1;}}             M.a               M.a
  {oneof o{int32 a=1;}}              {oneof o{int32 a=1;int32 b=2;}}    M.b               ok
  {oneof o{int32 a=1;}}              {oneof p{int32 a=1;int32 b=2;}}    M.b               ok
  {oneof o{int32 b=2;}}              {oneof o{int32 a=1;}}              M.a               M.b
  {oneof o{int32 a=1;int32 b=2;}}    {oneof o{int32 a=1;} oneof p{int32 b=2;}}  M.o       M.b
  {int32 a=1;}                       {oneof o{int32 a=1;int32 b=2;}}    M.b               ok

  {int32 a=1;int32 b=2;}             {oneof o{int32 a=1;int32 b=2;}}    M.a M.b           M.o
  {int32 a=1;oneof o{int32 b=2;}}    {oneof o{int32 a=1;}}              M.a               M.b
  {oneof o{int32 a=1;int32 b=2;}}    {oneof p{int32 a=1;int32 b=2;}}    ok                ok
  {oneof o{int32 c=1;int32 d=2;}}    {oneof o{int32 a=1;int32 b=2;}}    ok                ok
  {oneof o{N a=1;} message N{}}      {oneof o{int32 a=1;}}              M.a               M.a M.N
  {oneof o{string a=1;}}             {oneof o{bytes a=1;}}              ok                ok
  {optional int32 a=1;}              {oneof o{int32 a=1;}}              ok                ok
  {oneof o{int32 a=1;} int32 b=2;}   {oneof o{int32 a=1;}}              ok                ok
  {oneof o{int32 a=1;} int32 b=2;}   {int32 b=2;}                       ok                ok

  # Messages of a file
  message A{} message B{}            message A{}                        ok                B
  message A{} message B{}            message B{} message A{}            ok                ok
  message A{}                        message B{}                        B                 A
  message A{} enum E{X=0;}           message A{}                        ok                ok
  message A{message B{}}             message A{} message B{}            B                 A.B
  message A{message B{message C{}}}  message A{message B{}}             ok                A.B.C
  message A{message B{int32 a=1;}}   message A{message B{string a=1;}}  A.B.a             A.B.a

  message A{B b=1;} message B{A a=1;}  message A{B b=1;} message B{A a=1;}        ok          ok
  message A{B b=1;} message B{int32 a=1;}  message A{B b=1;} message B{float a=1;}  B.a       B.a
  message A{} message B{}            message C{}                        C                 A B
  message A{message B{}}             message A{message C{}}             A.C               A.B
  message A{enum E{X=0;}}            message A{}                        ok                ok
  message a{}                        message A{}                        A                 a

  # Packages
  package a; message M{}             package a; message M{}             ok                ok
  package a; message M{}             package b; message M{}             schema            schema
  package a; message M{}             message M{}                        schema            schema
  package a.b; message M{}           package a; message M{}             schema            schema
  package a; message M{M m=1;}       package a; message M{.a.M m=1;}    ok                ok
  package a; message M{M m=1;}       package a; message M{a.M m=1;}     ok                ok

  # Types of other files
  {other.O a=1;}                     {other.O a=1;}                     ok                ok
  {other.O a=1;}                     {.other.O a=1;}                    ok                ok
  {other.O a=1;}                     {other.P a=1;}                     M.a               M.a
  {other.O a=1;}                     {int32 a=1;}                       M.a               M.a
  {other.C a=1;}                     {int32 a=1;}                       ok                ok
  {other.C a=1;}                     {string a=1;}                      M.a               M.a
  message M{other.O a=1;}            message M{O a=1;} message O{int32 a=1;}   O           ok
  message M{other.O a=1;}            message M{O a=1;} message O{string a=1;}  M.a.a O     M.a.a
  {google.protobuf.Timestamp a=1;}   {google.protobuf.Timestamp a=1;}   ok                ok
  {google.protobuf.Timestamp a=1;}   {google.protobuf.Duration a=1;}    M.a               M.a
  {google.protobuf.NullValue a=1;}   {int32 a=1;}                       ok                ok
  {google.type.Date a=1;}            {google.type.Date a=1;}            ok                ok
  {confluent.type.Decimal a=1;}      {bytes a=1;}                       M.a               M.a

  # What only tells how to generate code
  {int32 a=1[deprecated=true];}      {int32 a=1;}                       ok                ok
  {int32 a=1[json_name="b"];}        {int32 a=1;}                       ok                ok
  {option deprecated=true;}          {}                                 ok                ok
  {reserved 2;}                      {int32 a=2;}                       ok                ok
  option java_package="a"; message M{}  message M{}                     ok                ok
  message M{} service S{rpc Do(M) returns(M);}  message M{}             ok                ok

  # Groups and extensions of proto2
  2{optional group G=1{optional int32 a=1;}}  2{optional group G=1{optional int32 a=1;}}   ok      ok
  2{optional group G=1{optional int32 a=1;}}  2{optional group G=1{optional string a=1;}}  M.G.a   M.G.a
  2{optional group G=1{}}                     2{optional int32 g=1;}                       M.g     M.g M.G
  2{extensions 100 to max;}                   2{}                                          ok      ok
  `,
);
