/** Confluent's compatibility rules for JSON Schema, one by one; see json-schema-notation.ts for the schemas. */
import { jsonSchema } from '../../../../src/schemas/registry/formats/json-schema/index.ts';
import { jsonSchemaText } from './json-schema-notation.ts';
import { testPairs } from './pairs.ts';

testPairs(
  { format: jsonSchema, schema: jsonSchemaText },
  `
  # Types
  @string                            @string                            ok                ok
  @number                            @integer                           ok                schema
  @string                            @integer                           schema            schema
  @string                            @boolean                           schema            schema
  @string                            @null                              schema            schema
  @object                            @array                             schema            schema
  @object                            @string                            schema            schema
  {}                                 @string                            ok                schema
  {}                                 @object                            ok                schema
  true                               @string                            ok                schema
  {}                                 true                               ok                ok
  @string                            false                              ok                schema
  {}                                 false                              ok                schema

  # What only describes
  @string{title:A}                   @string{title:B}                   ok                ok
  @string{description:A}             @string                            ok                ok
  @string{default:A}                 @string                            ok                ok
  @string{$id:A}                     @string{$id:B}                     ok                ok
  @string{format:date}               @string                            ok                ok
  @string{x:1}                       @string                            ok                ok

  # Several types
  {type:[string,null]}               @string                            ok                schema
  {type:[string,null]}               @null                              ok                schema
  {type:[string,null]}               {type:[null,string]}               ok                ok
  {type:[string,null]}               {type:[string,integer]}            schema            schema
  {type:[string,null,integer]}       {type:[string,null]}               ok                schema
  {type:[string]}                    @string                            ok                ok
  {type:[number,null]}               {type:[integer,null]}              ok                schema
  {type:[object,null],properties:{a:@string}}  @open{a:@string}         ok                schema
  {type:[object,null],properties:{a:@string}}  {type:[object,null],properties:{a:@integer}}  schema.a  schema.a

  # Strings
  @string{minLength:1}               @string                            schema            ok
  @string{minLength:2}               @string{minLength:1}               schema            ok
  @string{maxLength:1}               @string                            schema            ok
  @string{maxLength:1}               @string{maxLength:2}               schema            ok
  @string{pattern:a}                 @string                            schema            ok
  @string{pattern:a}                 @string{pattern:a}                 ok                ok
  @string{pattern:a}                 @string{pattern:b}                 schema            schema
  @string{minLength:1,maxLength:9}   @string{minLength:2,maxLength:8}   ok                schema

  # Numbers
  @number{minimum:1}                 @number                            schema            ok
  @number{minimum:2}                 @number{minimum:1}                 schema            ok
  @number{maximum:1}                 @number                            schema            ok
  @number{maximum:1}                 @number{maximum:2}                 schema            ok
  @number{exclusiveMinimum:1}        @number                            schema            ok
  @number{exclusiveMinimum:2}        @number{exclusiveMinimum:1}        schema            ok
  @number{exclusiveMaximum:1}        @number                            schema            ok
  @number{exclusiveMaximum:1}        @number{exclusiveMaximum:2}        schema            ok
  @number{multipleOf:2}              @number                            schema            ok
  @number{multipleOf:2}              @number{multipleOf:4}              ok                schema
  @number{multipleOf:2}              @number{multipleOf:3}              schema            schema
  @number{multipleOf:0.1}            @number{multipleOf:0.3}            ok                schema
  @number{multipleOf:0.5}            @number{multipleOf:0.50}           ok                ok
  @integer{minimum:1}                @number{minimum:1}                 schema            ok
  @number{minimum:-1}                @integer{minimum:0}                ok                schema

  # Enums and constants
  @string{enum:[A,B]}                @string{enum:[A]}                  ok                schema
  @string{enum:[A,B]}                @string{enum:[B,A]}                ok                ok
  @string{enum:[A,B]}                @string{enum:[A,C]}                schema            schema
  @string                            @string{enum:[A]}                  ok                schema
  {enum:[A,B]}                       {enum:[A]}                         ok                schema
  {enum:[1,2]}                       {enum:[1]}                         ok                schema
  {enum:[{a:1,b:2}]}                 {enum:[{b:2,a:1}]}                 ok                ok
  {}                                 {enum:[A]}                         ok                schema
  {const:A}                          {const:A}                          ok                ok
  {const:A}                          {const:B}                          schema            schema
  {enum:[A]}                         {const:A}                          schema            schema
  @open{a:@string{enum:[A]}}         @open{a:@string{enum:[A,B]}}       schema.a          ok

  # Properties that are new to an open content model
  @open{a:@string}                   @open{}                            schema.a          ok
  @open{a!:@string}                  @open{}                            schema.a          ok
  @open{a!:@string{default:A}}       @open{}                            schema.a          ok
  @open{a:{}}                        @open{}                            ok                ok
  @open{a:true}                      @open{}                            ok                ok
  @open{a:@string}                   @open{b:@string}                   schema.a          schema.b
  @open{a:@string,b:@string}         @open{a:@string}                   schema.b          ok
  @open{a:@string}                   @object                            schema.a          ok

  # Properties that are new to a closed content model
  @closed{a:@string}                 @closed{}                          ok                schema.a
  @closed{a!:@string}                @closed{}                          schema.a          schema.a
  @closed{a!:@string{default:A}}     @closed{}                          ok                schema.a
  @closed{a:false}                   @closed{}                          ok                ok
  @closed{a:@string,b:@string}       @closed{a:@string}                 ok                schema.b
  @closed{a:@string}                 @closed{b:@string}                 schema.b          schema.a
  @open{a:@string}                   @closed{}                          ok                schema.a schema{}
  @open{a:@string}                   @closed{a:@string}                 ok                schema{}
  @open{}                            @closed{a:@string}                 ok                schema.a schema{}

  # Properties that a partially open content model covers
  @object{properties:{a:@string},additionalProperties:@string}      @object{additionalProperties:@string}   ok        ok
  @object{properties:{a:@number},additionalProperties:@string}      @object{additionalProperties:@string}   schema.a  schema.a
  @object{properties:{a:@number},additionalProperties:@integer}     @object{additionalProperties:@integer}  ok        schema.a
  @object{properties:{a:@string},required:[a],additionalProperties:@string}  @object{additionalProperties:@string}  schema.a  ok
  @object{properties:{ab:@string},patternProperties:{^a:@string}}   @object{patternProperties:{^a:@string}}  ok        ok
  @object{properties:{ab:@number},patternProperties:{^a:@string}}   @object{patternProperties:{^a:@string}}  schema.ab  schema.ab
  @object{properties:{b:@string},patternProperties:{^a:@string}}    @object{patternProperties:{^a:@string}}  ok        schema.b

  # Properties of both
  @open{a:@string}                   @open{a:@string}                   ok                ok
  @open{a:@string}                   @open{a:@integer}                  schema.a          schema.a
  @open{a:@number}                   @open{a:@integer}                  ok                schema.a
  @open{a:@string,b:@string}         @open{b:@string,a:@string}         ok                ok
  @open{a!:@string}                  @open{a:@string}                   schema.a          ok
  @open{a!:@string{default:A}}       @open{a:@string}                   ok                ok
  @open{a!:@string,b:@string}        @open{a:@string,b!:@string}        schema.a          schema.b
  @open{a:@open{b:@string}}          @open{a:@open{b:@integer}}         schema.a.b        schema.a.b
  @open{a:@open{b!:@string}}         @open{a:@open{b:@string}}          schema.a.b        ok
  @closed{a:@closed{b:@string}}      @closed{a:@closed{}}               ok                schema.a.b
  @open{a:{}}                        @open{a:@string}                   ok                schema.a
  @open{a:@string}                   @open{a:false}                     ok                schema.a
  @open{a:{type:[string,null]}}      @open{a:@string}                   ok                schema.a
  @open{"a b":@string}               @open{"a b":@integer}              schema.a b        schema.a b

  # Additional properties
  @object                            @object{additionalProperties:true}      ok           ok
  @object                            @object{additionalProperties:false}     ok           schema{}
  @object                            @object{additionalProperties:@string}   ok           schema{}
  @object{additionalProperties:@string}  @object{additionalProperties:false}  ok          schema{}
  @object{additionalProperties:@number}  @object{additionalProperties:@integer}  ok       schema{}
  @object{additionalProperties:@string}  @object{additionalProperties:@integer}  schema{}  schema{}
  @object{additionalProperties:@open{a:@string}}  @object{additionalProperties:@open{a:@null}}  schema{}.a  schema{}.a

  # Sizes of objects
  @object{minProperties:1}           @object                            schema            ok
  @object{minProperties:2}           @object{minProperties:1}           schema            ok
  @object{maxProperties:1}           @object                            schema            ok
  @object{maxProperties:1}           @object{maxProperties:2}           schema            ok

  # Dependencies
  @object{dependencies:{a:[b]}}      @object                            schema.a          ok
  @object{dependencies:{a:[b,c]}}    @object{dependencies:{a:[b]}}      schema.a          ok
  @object{dependencies:{a:[b]}}      @object{dependencies:{a:[c]}}      schema.a          schema.a
  @object{dependencies:{a:[b]}}      @object{dependencies:{b:[a]}}      schema.a          schema.b
  @object{dependencies:{a:@object}}  @object                            schema.a          ok
  @object{dependencies:{a:@open{b:@string}}}  @object{dependencies:{a:@open{b:@null}}}  schema.a.b  schema.a.b

  # Arrays
  @array{items:@string}              @array{items:@string}              ok                ok
  @array{items:@string}              @array{items:@integer}             schema[]          schema[]
  @array{items:@number}              @array{items:@integer}             ok                schema[]
  @array{items:@string}              @array                             schema[]          ok
  @array{items:@open{a:@string}}     @array{items:@open{a:@integer}}    schema[].a        schema[].a
  @array{items:@array{items:@string}}  @array{items:@array{items:@null}}  schema[][]      schema[][]
  @array{minItems:1}                 @array                             schema            ok
  @array{minItems:2}                 @array{minItems:1}                 schema            ok
  @array{maxItems:1}                 @array                             schema            ok
  @array{maxItems:1}                 @array{maxItems:2}                 schema            ok
  @array{uniqueItems:true}           @array                             schema            ok
  @array{uniqueItems:false}          @array                             ok                ok

  # Tuples
  @array{items:[@string]}            @array{items:[@string]}            ok                ok
  @array{items:[@string]}            @array{items:[@integer]}           schema[0]         schema[0]
  @array{items:[@string,@string]}    @array{items:[@string]}            schema[1]         ok
  @array{items:[@string,{}]}         @array{items:[@string]}            ok                ok
  @array{items:[@string,@string],additionalItems:false}  @array{items:[@string],additionalItems:false}     ok         schema[1]
  @array{items:[@string,false],additionalItems:false}    @array{items:[@string],additionalItems:false}     ok         ok
  @array{items:[@string,@string],additionalItems:@string}  @array{items:[@string],additionalItems:@string}  ok        ok
  @array{items:[@string,@null],additionalItems:@string}  @array{items:[@string],additionalItems:@string}   schema[1]  schema[1]
  @array{items:[@string]}            @array{items:[@string],additionalItems:false}       ok   schema[]
  @array{items:[@string]}            @array{items:[@string],additionalItems:@string}     ok   schema[]
  @array{items:[@string],additionalItems:@number}  @array{items:[@string],additionalItems:@integer}  ok  schema[]

  # Alternatives
  {oneOf:[@string,@integer]}         @string                            ok                schema
  {anyOf:[@string,@integer]}         @string                            ok                schema
  {oneOf:[@string,@integer]}         @null                              schema            schema
  {oneOf:[@string,@integer]}         {oneOf:[@integer,@string]}         ok                ok
  {oneOf:[@string,@integer]}         {oneOf:[@string]}                  ok                schema
  {oneOf:[@string,@integer]}         {oneOf:[@string,@null]}            schema            schema
  {oneOf:[@string,@integer,@null]}   {oneOf:[@string,@null]}            ok                schema
  {oneOf:[@string,@number]}          {oneOf:[@string,@integer]}         ok                schema
  {oneOf:[@string,@string]}          {oneOf:[@string]}                  ok                ok
  {anyOf:[@string,@integer]}         {oneOf:[@string,@integer]}         ok                schema
  {anyOf:[@string]}                  {oneOf:[@string]}                  ok                ok
  {oneOf:[@open{a:@string}]}         {oneOf:[@open{a:@null}]}           schema.a          schema.a
  {oneOf:[@open{a:@string},@null]}   {oneOf:[@open{a:@null},@null]}     schema.a          schema.a
  @open{a:{oneOf:[@string,@null]}}   @open{a:@string}                   ok                schema.a

  # All of several schemas
  {allOf:[@string]}                  @string                            ok                ok
  {allOf:[@string,{minLength:1}]}    @string                            schema            ok
  {allOf:[@string,{minLength:1}]}    {allOf:[@string]}                  schema            ok
  {allOf:[@string,{minLength:1}]}    {allOf:[{minLength:1},@string]}    ok                ok
  {allOf:[@string,{minLength:2}]}    {allOf:[@string,{minLength:1}]}    schema            ok
  {anyOf:[@string,@number]}          {allOf:[@string,@number]}          ok                schema
  {allOf:[@open{a:@string}]}         {allOf:[@open{a:@number}]}         schema.a          schema.a

  # Negations
  {not:@string}                      {not:@string}                      ok                ok
  {not:@integer}                     {not:@number}                      ok                schema
  {not:@string}                      {not:@integer}                     schema            schema
  {not:@string}                      {}                                 schema            ok

  # References within the schema
  {properties:{a:{$ref:#/definitions/A}},definitions:{A:@string}}  {properties:{a:@string}}   ok        ok
  {properties:{a:{$ref:#/definitions/A}},definitions:{A:@string}}  {properties:{a:@integer}}  schema.a  schema.a
  {properties:{a:{$ref:#/definitions/A}},definitions:{A:@string}}  {properties:{a:{$ref:#/definitions/B}},definitions:{B:@string}}  ok  ok
  {properties:{a:{$ref:#/$defs/A}},definitions:{A:@string}}        {properties:{a:@string}}   ok        ok
  {properties:{a:{$ref:#A}},definitions:{A:@string{$id:#A}}}       {properties:{a:@integer}}  schema.a  schema.a
  {$ref:#/definitions/A,definitions:{A:@string}}                   @string                    ok        ok

  # Recursive schemas
  @open{a:{$ref:#}}                  @open{a:{$ref:#}}                  ok                ok
  @open{a:{$ref:#},b:@string}        @open{a:{$ref:#},b:@integer}       schema.b          schema.b
  @closed{a:{$ref:#},b:@string}      @closed{a:{$ref:#}}                ok                schema.b
  @open{a:@array{items:{$ref:#}},b!:@string}  @open{a:@array{items:{$ref:#}},b:@string}  schema.b  ok
  @open{a:@open{a:{$ref:#}}}         @open{a:{$ref:#}}                  ok                ok
  @open{a:{oneOf:[{$ref:#},@null]},b:@string}  @open{a:{oneOf:[{$ref:#},@null]},b:@integer}  schema.b  schema.b
  `,
);

testPairs(
  {
    format: jsonSchema,
    schema: (cell) =>
      jsonSchemaText(cell).replace('{', '{"$schema":"https://json-schema.org/draft/2020-12/schema",'),
  },
  `
  # Draft 2020-12: arrays
  @array{prefixItems:[@string]}      @array{prefixItems:[@string]}      ok                ok
  @array{prefixItems:[@string]}      @array{prefixItems:[@integer]}     schema[0]         schema[0]
  @array{prefixItems:[@string,@string]}  @array{prefixItems:[@string]}  schema[1]         ok
  @array{prefixItems:[@string,@string],items:false}  @array{prefixItems:[@string],items:false}  ok  schema[1]
  @array{prefixItems:[@string,@string],unevaluatedItems:false}  @array{prefixItems:[@string],unevaluatedItems:false}  ok  schema[1]
  @array{prefixItems:[@string],unevaluatedItems:@string}  @array{prefixItems:[@string]}  schema[]  ok
  @array{contains:@string}           @array                             schema            ok
  @array{contains:@string,minContains:2}  @array{contains:@string}      schema            ok
  @array{contains:@string,maxContains:2}  @array{contains:@string}      schema            ok

  # Draft 2020-12: objects
  @closed{a:@string}                 @closed{}                          ok                schema.a
  @object{dependentRequired:{a:[b]}}      @object                       schema.a          ok
  @object{dependentRequired:{a:[b,c]}}    @object{dependentRequired:{a:[b]}}  schema.a    ok
  @object{dependentSchemas:{a:@object}}   @object                       schema.a          ok
  @object{unevaluatedProperties:false}    @object                       schema{}          ok
  @object{unevaluatedProperties:@number}  @object{unevaluatedProperties:@integer}  ok     schema{}
  @object{properties:{a:@string},unevaluatedProperties:false}  @object{unevaluatedProperties:false}  ok  schema.a

  # Draft 2020-12: references stand beside other keywords
  {properties:{a:{$ref:#/$defs/A}},$defs:{A:@string}}  {properties:{a:@integer}}  schema.a  schema.a
  {properties:{a:{$ref:#/$defs/A,title:B}},$defs:{A:@string}}  {properties:{a:@string}}  ok  ok
  {properties:{a:{$ref:#/$defs/A,minLength:1}},$defs:{A:@string}}  {properties:{a:@string}}  schema.a  ok
  {properties:{a:{$ref:#B}},$defs:{A:@string{$anchor:B}}}  {properties:{a:@integer}}  schema.a  schema.a
  `,
);
