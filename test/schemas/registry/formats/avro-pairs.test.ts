/** Avro's schema resolution, rule by rule (Avro 1.12, "Schema Resolution"); see avro-notation.ts for the schemas. */
import { avro } from '../../../../src/schemas/registry/formats/avro/index.ts';
import { avroText } from './avro-notation.ts';
import { testPairs } from './pairs.ts';

testPairs(
  { format: avro, schema: avroText },
  `
  # Equal types
  null                        null                        ok                  ok
  boolean                     boolean                     ok                  ok
  int                         int                         ok                  ok
  long                        long                        ok                  ok
  float                       float                       ok                  ok
  double                      double                      ok                  ok
  bytes                       bytes                       ok                  ok
  string                      string                      ok                  ok

  # Promotions
  long                        int                         ok                  schema
  float                       int                         ok                  schema
  double                      int                         ok                  schema
  float                       long                        ok                  schema
  double                      long                        ok                  schema
  double                      float                       ok                  schema
  string                      bytes                       ok                  ok

  # Types that never match
  null                        boolean                     schema              schema
  null                        int                         schema              schema
  null                        string                      schema              schema
  boolean                     int                         schema              schema
  boolean                     string                      schema              schema
  boolean                     double                      schema              schema
  int                         string                      schema              schema
  long                        string                      schema              schema
  float                       string                      schema              schema
  double                      string                      schema              schema
  int                         bytes                       schema              schema
  long                        bytes                       schema              schema
  double                      bytes                       schema              schema
  string                      E(A B)                      schema              E
  bytes                       F#4                         schema              F
  string                      F#4                         schema              F
  int                         E(A)                        schema              E
  int                         [int]                       schema              schema
  int                         <int>                       schema              schema
  [int]                       <int>                       schema              schema
  string                      R{}                         schema              R
  [int]                       R{a:int}                    schema              R
  <int>                       R{a:int}                    schema              R
  E(A)                        F#1                         E                   F
  E(A)                        R{}                         E                   R
  F#1                         R{}                         F                   R

  # Logical types count as the types beneath them
  int@date                    int                         ok                  ok
  int@date                    int@time-millis             ok                  ok
  long@timestamp-millis       long@timestamp-micros       ok                  ok
  long@timestamp-millis       int@date                    ok                  schema
  string@uuid                 string                      ok                  ok
  string@uuid                 bytes                       ok                  ok
  bytes@decimal               bytes                       ok                  ok
  R{at:long@timestamp-millis}  R{at:long}                 ok                  ok
  R{at:long@timestamp-millis}  R{at:string}               R.at                R.at

  # Arrays
  [int]                       [int]                       ok                  ok
  [long]                      [int]                       ok                  schema[]
  [double]                    [float]                     ok                  schema[]
  [string]                    [bytes]                     ok                  ok
  [string]                    [int]                       schema[]            schema[]
  [[long]]                    [[int]]                     ok                  schema[][]
  [<long>]                    [<int>]                     ok                  schema[]{}
  [null|int]                  [int]                       ok                  schema[]
  [null|int]                  [null]                      ok                  schema[]
  [R{a:int}]                  [R{}]                       schema[].a          ok
  [R{a:int=0}]                [R{}]                       ok                  ok

  # Maps
  <int>                       <int>                       ok                  ok
  <long>                      <int>                       ok                  schema{}
  <bytes>                     <string>                    ok                  ok
  <string>                    <int>                       schema{}            schema{}
  <<long>>                    <<int>>                     ok                  schema{}{}
  <[long]>                    <[int]>                     ok                  schema{}[]
  <null|int>                  <int>                       ok                  schema{}
  <R{a:int}>                  <R{}>                       schema{}.a          ok

  # Fixed types
  F#16                        F#16                        ok                  ok
  F#16                        F#8                         F                   F
  F#16                        G#16                        F                   G
  F/G#16                      G#16                        ok                  G
  F/G#16                      G#8                         F                   G
  F#0                         F#0                         ok                  ok

  # Enums
  E(A B)                      E(A B)                      ok                  ok
  E(A B)                      E(B A)                      ok                  ok
  E(A B C)                    E(A B)                      ok                  E
  E(A B C)                    E(A B=A)                    ok                  ok
  E(A B)                      E(A B C)                    E                   ok
  E(A B=A)                    E(A B C)                    ok                  ok
  E(A=A)                      E(X Y)                      ok                  E
  E(A)                        E(B)                        E                   E
  E(A=A)                      E(B=B)                      ok                  ok
  E(A)                        D(A)                        E                   D
  E/D(A)                      D(A)                        ok                  D
  E/D(A)                      D(A B)                      E                   D
  E/D(A=A)                    D(A B)                      ok                  D
  [E(A)]                      [E(A B)]                    schema[]            ok

  # Names
  R{}                         R{}                         ok                  ok
  R{}                         S{}                         R                   S
  R/S{}                       S{}                         ok                  S
  R/S{}                       S/R{}                       ok                  ok
  a.R{}                       b.R{}                       ok                  ok
  a.R{}                       R{}                         ok                  ok
  a.R{}                       a.S{}                       R                   S
  a.R/S{}                     a.S{}                       ok                  S
  a.R/S{}                     b.S{}                       R                   S
  a.R/b.S{}                   b.S{}                       ok                  S
  a.R/b.S{}                   S{}                         R                   S
  a.R/T/S{}                   a.S{}                       ok                  S
  a.E(A)                      b.E(A)                      ok                  ok
  a.F#1                       b.F#1                       ok                  ok
  r{}                         R{}                         r                   R

  # Fields that one side lacks
  R{a:int}                    R{}                         R.a                 ok
  R{a:int=0}                  R{}                         ok                  ok
  R{a:int}                    R{b:int}                    R.a                 R.b
  R{a:int=0}                  R{b:int}                    ok                  R.b
  R{a:int=0}                  R{b:int=0}                  ok                  ok
  R{a:int b:int}              R{}                         R.a R.b             ok
  R{a:int b:int}              R{a:int}                    R.b                 ok
  R{a:int b:int=1}            R{a:int}                    ok                  ok
  R{a:int b:int}              R{b:int a:int}              ok                  ok
  R{a:null}                   R{}                         R.a                 ok
  R{a:null=null}              R{}                         ok                  ok
  R{a:null|int}               R{}                         R.a                 ok
  R{a:null|int=null}          R{}                         ok                  ok
  R{a:int|null=0}             R{}                         ok                  ok
  R{a:string=""}              R{}                         ok                  ok
  R{a:[int]}                  R{}                         R.a                 ok
  R{a:[int]=[]}               R{}                         ok                  ok
  R{a:<int>={}}               R{}                         ok                  ok
  R{a:E(A)}                   R{}                         R.a                 ok
  R{a:E(A=A)}                 R{}                         R.a                 ok
  R{a:E(A)="A"}               R{}                         ok                  ok
  R{a:F#1}                    R{}                         R.a                 ok
  R{a:S{b:int}}               R{}                         R.a                 ok
  R{a:S{b:int}={"b":1}}       R{}                         ok                  ok
  R{a:S{b:int=1}={}}          R{}                         ok                  ok
  R{A:int}                    R{a:int}                    R.A                 R.a

  # Fields of both sides
  R{a:long}                   R{a:int}                    ok                  R.a
  R{a:long=0}                 R{a:int=0}                  ok                  R.a
  R{a:string}                 R{a:int}                    R.a                 R.a
  R{a:string=""}              R{a:int}                    R.a                 R.a
  R{a:int b:string}           R{a:string b:int}           R.a R.b             R.a R.b
  R{a:[long]}                 R{a:[int]}                  ok                  R.a[]
  R{a:<long>}                 R{a:<int>}                  ok                  R.a{}
  R{a:E(A)}                   R{a:E(A B)}                 R.a                 ok
  R{a:F#1}                    R{a:F#2}                    R.a                 R.a
  R{a:null|int}               R{a:int}                    ok                  R.a
  R{a:null|int=null}          R{a:int}                    ok                  R.a
  R{a:null|int=null}          R{a:string}                 R.a                 R.a
  R{a:null|string}            R{a:null|int}               R.a                 R.a

  # Fields with another name
  R{b/a:int}                  R{a:int}                    ok                  R.a
  R{b/a:int}                  R{a/b:int}                  ok                  ok
  R{b/a:int=0}                R{a:int=0}                  ok                  ok
  R{b/a:long}                 R{a:int}                    ok                  R.a
  R{b/a:int}                  R{a:long}                   R.b                 R.a
  R{b/x/a:int}                R{a:int}                    ok                  R.a
  R{b/x:int}                  R{a:int}                    R.b                 R.a
  R{b/a:int}                  R{a:int b:int}              R.b                 R.a
  R{b/a:int=0}                R{a:int b:int}              R.b                 R.a
  R{b/a/x:int}                R{a:int x:int}              R.b                 R.a R.x
  null|R{b/a:int}             null|R{a:int b:int}         schema.b            schema
  R{b/a:S{y/x:int}}           R{a:S{x:int}}               ok                  R.a

  # Records in records
  R{s:S{a:int}}               R{s:S{a:int}}               ok                  ok
  R{s:S{a:int}}               R{s:S{}}                    R.s.a               ok
  R{s:S{a:int=0}}             R{s:S{}}                    ok                  ok
  R{s:S{a:long}}              R{s:S{a:int}}               ok                  R.s.a
  R{s:S{a:int}}               R{s:T{a:int}}               R.s                 R.s
  R{s:S/T{a:int}}             R{s:T{a:int}}               ok                  R.s
  R{s:S{t:T{a:int}}}          R{s:S{t:T{}}}               R.s.t.a             ok
  R{s:[S{a:int}]}             R{s:[S{}]}                  R.s[].a             ok
  R{s:<S{a:int}>}             R{s:<S{}>}                  R.s{}.a             ok
  R{s:S{a:int} t:S}           R{s:S{} t:S}                R.s.a               ok
  R{s:S{a:int} t:S}           R{s:S{a:int}}               R.t                 ok

  # Unions that read a plain type
  null|int                    int                         ok                  schema
  null|int                    null                        ok                  schema
  null|long                   int                         ok                  schema
  null|double                 int                         ok                  schema
  null|string                 bytes                       ok                  schema
  null|int                    long                        schema              schema
  null|int                    string                      schema              schema
  int|string                  boolean                     schema              schema
  |int                        int                         ok                  ok
  |long                       int                         ok                  schema
  null|[long]                 [int]                       ok                  schema schema[]
  null|[int]                  <int>                       schema              schema
  null|R{a:int}               R{a:int}                    ok                  R
  null|R{a:int}               R{}                         schema              R
  null|R{a:int=0}             R{}                         ok                  R
  null|R{a:int}               S{a:int}                    schema              S
  null|R/S{a:int}             S{a:int}                    ok                  S
  R{a:int}|S{}                S{}                         ok                  S
  null|E(A)                   E(A B)                      schema              E
  null|E(A=A)                 E(A B)                      ok                  E
  null|F#1                    F#2                         schema              F

  # Unions that read unions
  null|int                    null|int                    ok                  ok
  null|int                    int|null                    ok                  ok
  null|int|string             null|int                    ok                  schema
  null|long                   null|int                    ok                  schema
  int|string                  null|int                    schema              schema
  int|string                  null|boolean                schema              schema
  string|bytes                |string                     ok                  ok
  double|string               int|long|float|bytes        ok                  schema
  null|[int]|<int>            null|[int]                  ok                  schema
  null|R{a:int}               null|R{}                    schema              ok
  null|R{a:int=0}             null|R{}                    ok                  ok
  null|R{}|S{}                null|R{}                    ok                  schema
  R{a:null|S{b:int}}          R{a:null|S{}}               R.a                 ok

  # Plain types that read unions
  int                         |int                        ok                  ok
  long                        int|long                    ok                  ok
  double                      int|long|float              ok                  schema
  string                      string|bytes                ok                  ok
  [long]                      |[int]                      ok                  schema

  # Recursive types
  R{n:null|R}                 R{n:null|R}                 ok                  ok
  R{n:null|R}                 R{n:null|R v:int}           ok                  R.v
  R{n:null|R v:int=0}         R{n:null|R}                 ok                  ok
  R{n:null|R v:long}          R{n:null|R v:int}           ok                  R.v
  R{n:[R]}                    R{n:[R]}                    ok                  ok
  R{n:<R>}                    R{n:<R> v:int}              ok                  R.v
  R{n:[R]}                    R{n:null|R}                 R.n                 R.n
  R{s:S{r:null|R}}            R{s:S{r:null|R} v:int}      ok                  R.v
  R{s:S{r:null|R v:int}}      R{s:S{r:null|R}}            R.s.v               ok
  R{n:null|R}                 R{n:null|S{n:null|R}}       R.n                 R.n
  `,
);
