/** The files that a schema may import without a reference, because every Confluent client has them. */
import { create, type DescFile, type MessageInitShape } from '@bufbuild/protobuf';
import {
  type DescriptorProtoSchema,
  FieldDescriptorProto_Label,
  FieldDescriptorProto_Type,
  type FieldDescriptorProtoSchema,
  type FileDescriptorProto,
  FileDescriptorProtoSchema,
  file_google_protobuf_any,
  file_google_protobuf_api,
  file_google_protobuf_compiler_plugin,
  file_google_protobuf_cpp_features,
  file_google_protobuf_descriptor,
  file_google_protobuf_duration,
  file_google_protobuf_empty,
  file_google_protobuf_field_mask,
  file_google_protobuf_go_features,
  file_google_protobuf_java_features,
  file_google_protobuf_source_context,
  file_google_protobuf_struct,
  file_google_protobuf_timestamp,
  file_google_protobuf_type,
  file_google_protobuf_wrappers,
} from '@bufbuild/protobuf/wkt';

type MessageInit = MessageInitShape<typeof DescriptorProtoSchema>;
type FieldInit = MessageInitShape<typeof FieldDescriptorProtoSchema>;

/** Returns the descriptor of a built-in file. */
export function builtInFile(path: string): FileDescriptorProto | undefined {
  return builtInFiles().get(path);
}

let files: ReadonlyMap<string, FileDescriptorProto> | undefined;

export function builtInFiles(): ReadonlyMap<string, FileDescriptorProto> {
  files ??= new Map([...wellKnown(), ...googleTypes(), ...confluentTypes()].map((each) => [each.name, each]));
  return files;
}

function wellKnown(): FileDescriptorProto[] {
  const generated: readonly DescFile[] = [
    file_google_protobuf_any,
    file_google_protobuf_api,
    file_google_protobuf_compiler_plugin,
    file_google_protobuf_cpp_features,
    file_google_protobuf_descriptor,
    file_google_protobuf_duration,
    file_google_protobuf_empty,
    file_google_protobuf_field_mask,
    file_google_protobuf_go_features,
    file_google_protobuf_java_features,
    file_google_protobuf_source_context,
    file_google_protobuf_struct,
    file_google_protobuf_timestamp,
    file_google_protobuf_type,
    file_google_protobuf_wrappers,
  ];
  return generated.map(({ proto }) => proto);
}

function googleTypes(): FileDescriptorProto[] {
  const messages = (name: string, messageType: MessageInit[], imported?: string) =>
    file(`google/type/${name}.proto`, 'google.type', {
      messageType,
      dependency: imported ? [`google/protobuf/${imported}.proto`] : [],
    });
  const symbols = (name: string, type: string, values: string) =>
    file(`google/type/${name}.proto`, 'google.type', {
      enumType: [{ name: type, value: values.split(' ').map((value, number) => ({ name: value, number })) }],
    });
  const date = 'int32 year, int32 month, int32 day';
  const time = 'int32 hours, int32 minutes, int32 seconds, int32 nanos';
  const offset = '.google.protobuf.Duration utc_offset oneof, .google.type.TimeZone time_zone oneof';
  return [
    symbols(
      'calendar_period',
      'CalendarPeriod',
      'CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR',
    ),
    symbols(
      'dayofweek',
      'DayOfWeek',
      'DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY',
    ),
    symbols(
      'month',
      'Month',
      'MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER',
    ),
    messages(
      'color',
      [message('Color', 'float red, float green, float blue, .google.protobuf.FloatValue alpha')],
      'wrappers',
    ),
    messages('date', [message('Date', date)]),
    messages(
      'datetime',
      [
        { ...message('DateTime', `${date}, ${time}, ${offset}`), oneofDecl: [{ name: 'time_offset' }] },
        message('TimeZone', 'string id, string version'),
      ],
      'duration',
    ),
    messages('decimal', [message('Decimal', 'string value')]),
    messages('expr', [
      message('Expr', 'string expression, string title, string description, string location'),
    ]),
    messages('fraction', [message('Fraction', 'int64 numerator, int64 denominator')]),
    messages(
      'interval',
      [message('Interval', '.google.protobuf.Timestamp start_time, .google.protobuf.Timestamp end_time')],
      'timestamp',
    ),
    messages('latlng', [message('LatLng', 'double latitude, double longitude')]),
    messages('localized_text', [message('LocalizedText', 'string text, string language_code')]),
    messages('money', [message('Money', 'string currency_code, int64 units, int32 nanos')]),
    messages('phone_number', [
      {
        ...message(
          'PhoneNumber',
          'string e164_number oneof, .google.type.PhoneNumber.ShortCode short_code oneof, string extension',
        ),
        oneofDecl: [{ name: 'kind' }],
        nestedType: [message('ShortCode', 'string region_code, string number')],
      },
    ]),
    messages('postal_address', [
      message(
        'PostalAddress',
        'int32 revision, string region_code, string language_code, string postal_code, string sorting_code, ' +
          'string administrative_area, string locality, string sublocality, string address_lines repeated, ' +
          'string recipients repeated, string organization',
      ),
    ]),
    messages('quaternion', [message('Quaternion', 'double x, double y, double z, double w')]),
    messages('timeofday', [message('TimeOfDay', time)]),
  ];
}

function confluentTypes(): FileDescriptorProto[] {
  const meta =
    'string doc, .confluent.Meta.ParamsEntry params repeated, string tags repeated, .confluent.Rule rules repeated';
  return [
    file('confluent/meta.proto', 'confluent', {
      dependency: ['google/protobuf/descriptor.proto'],
      messageType: [
        {
          ...message('Meta', meta),
          nestedType: [
            { ...message('ParamsEntry', 'string key, string value'), options: { mapEntry: true } },
          ],
        },
        message('Rule', 'string name, string doc, string expr, string sql'),
      ],
    }),
    file('confluent/type/decimal.proto', 'confluent.type', {
      messageType: [message('Decimal', 'bytes value, uint32 precision, int32 scale')],
    }),
    // Confluent's Python, Go and JavaScript clients used to ship `confluent.type.Decimal` under this older
    // import path.
    file('confluent/types/decimal.proto', '', {
      dependency: ['confluent/type/decimal.proto'],
      publicDependency: [0],
    }),
    file('confluent/type/variant.proto', 'confluent.type', {
      messageType: [message('Variant', 'bytes metadata, bytes value')],
    }),
  ];
}

function file(
  name: string,
  packageName: string,
  content: MessageInitShape<typeof FileDescriptorProtoSchema>,
): FileDescriptorProto {
  return Object.assign(create(FileDescriptorProtoSchema, content), {
    name,
    package: packageName,
    syntax: 'proto3',
  });
}

/**
 * Builds a message descriptor whose fields are numbered from 1.
 * @param fields a comma-separated list of `type name`, each optionally followed by `repeated` or `oneof`
 */
function message(name: string, fields: string): { name: string; field: FieldInit[] } {
  const field = fields.split(', ').map((text, at): FieldInit => {
    const [type = '', name = '', mark] = text.split(' ');
    return {
      name,
      jsonName: name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()),
      number: at + 1,
      label: FieldDescriptorProto_Label[mark === 'repeated' ? 'REPEATED' : 'OPTIONAL'],
      ...(mark === 'oneof' && { oneofIndex: 0 }),
      ...(type.startsWith('.')
        ? { type: FieldDescriptorProto_Type.MESSAGE, typeName: type }
        : { type: FieldDescriptorProto_Type[type.toUpperCase() as keyof typeof FieldDescriptorProto_Type] }),
    };
  });
  return { name, field };
}
