// SPDX-License-Identifier: Apache-2.0
import java.io.IOException;
import java.io.UncheckedIOException;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Date;
import java.util.List;
import java.util.Map;
import org.apache.avro.Schema.Type;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.message.RawMessageDecoder;
import org.apache.avro.message.RawMessageEncoder;
import org.apache.kafka.connect.data.Decimal;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.data.Timestamp;
import org.apache.kafka.connect.storage.Converter;

/** A converter for {@link Clicks} in Avro. It knows their schema, and so needs no registry. */
public final class AvroClicks implements Converter {
    private static final Map<Schema.Type, Type> SCALARS = Map.of(Schema.Type.INT32, Type.INT,
        Schema.Type.INT64, Type.LONG, Schema.Type.FLOAT64, Type.DOUBLE, Schema.Type.BOOLEAN, Type.BOOLEAN,
        Schema.Type.STRING, Type.STRING, Schema.Type.BYTES, Type.BYTES);

    private Schema clicks; // null: it has not seen its one topic yet
    private org.apache.avro.Schema avro;
    private RawMessageEncoder<GenericRecord> encoder;
    private RawMessageDecoder<GenericRecord> decoder;

    private void learn(String topic) {
        if (clicks == null) {
            clicks = Clicks.schemaOf(topic);
            avro = avro(clicks);
            encoder = new RawMessageEncoder<>(GenericData.get(), avro);
            decoder = new RawMessageDecoder<>(GenericData.get(), avro);
        }
    }

    private static org.apache.avro.Schema avro(Schema schema) {
        if (schema.type() == Schema.Type.STRUCT) {
            List<org.apache.avro.Schema.Field> fields = new ArrayList<>();
            for (Field field : schema.fields()) {
                fields.add(new org.apache.avro.Schema.Field(field.name(), avro(field.schema())));
            }
            return org.apache.avro.Schema.createRecord("Click", null, null, false, fields);
        }
        org.apache.avro.Schema made = schema.type().isPrimitive()
            ? org.apache.avro.Schema.create(SCALARS.get(schema.type()))
            : schema.type() == Schema.Type.MAP ? org.apache.avro.Schema.createMap(avro(schema.valueSchema()))
            : org.apache.avro.Schema.createArray(avro(schema.valueSchema()));
        GenericData.setStringType(made, GenericData.StringType.String);
        return made;
    }

    @Override
    public void configure(Map<String, ?> configs, boolean isKey) {
    }

    @Override
    public byte[] fromConnectData(String topic, Schema schema, Object click) {
        learn(topic);
        GenericRecord record = new GenericData.Record(avro);
        for (Field field : schema.fields()) {
            Object value = ((Struct) click).get(field);
            if (value instanceof Date) {
                value = ((Date) value).getTime();
            } else if (value instanceof BigDecimal) {
                value = ByteBuffer.wrap(Decimal.fromLogical(field.schema(), (BigDecimal) value));
            }
            record.put(field.index(), value);
        }
        try {
            return bytes(encoder.encode(record));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    @Override
    public SchemaAndValue toConnectData(String topic, byte[] message) {
        learn(topic);
        GenericRecord record;
        try {
            record = decoder.decode(message);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        Struct click = new Struct(clicks);
        for (Field field : clicks.fields()) {
            Object value = record.get(field.index());
            if (field.schema() == Timestamp.SCHEMA) {
                value = new Date((Long) value);
            } else if (value instanceof ByteBuffer) {
                value = Decimal.toLogical(field.schema(), bytes((ByteBuffer) value));
            }
            click.put(field, value);
        }
        return new SchemaAndValue(clicks, click);
    }

    private static byte[] bytes(ByteBuffer buffer) {
        return Arrays.copyOfRange(buffer.array(), buffer.position(), buffer.limit());
    }
}
