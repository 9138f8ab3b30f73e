// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import java.io.IOException;
import java.lang.reflect.Field;
import java.util.List;
import java.util.function.LongConsumer;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.typeutils.TypeSerializerSnapshot;
import org.apache.flink.api.common.typeutils.base.LongSerializer;
import org.apache.flink.api.common.typeutils.base.TypeSerializerSingleton;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.core.memory.DataInputView;
import org.apache.flink.core.memory.DataOutputView;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;

/**
 * Runs an action in the asynchronous part of a checkpoint, while the task goes on with its rows.
 *
 * <p>Flink's API for sinks has no such place. An operator of our own, or a break in the chain, would change the ids of
 * operators without a uid, and their savepoints would no longer restore. But Flink serializes operator state in that
 * part. So the writer's operator gets one more state, whose serializer runs the action. The checkpoint has it as a list
 * of Flink's own longs, which nobody needs at a restore.
 */
final class CheckpointHook {
    private final ListState<Long> arguments;

    /** @throws Exception if the context does not lead to its operator, which Flink does not promise */
    CheckpointHook(SinkWriter.Context context, LongConsumer action) throws Exception {
        arguments = operatorOf(context).getOperatorStateBackend()
            .getListState(new ListStateDescriptor<>("chxa_checkpoint_hook", new Caller(action)));
    }

    private static AbstractStreamOperator<?> operatorOf(SinkWriter.Context context)
        throws ReflectiveOperationException {
        for (Field field : context.getClass().getDeclaredFields()) {
            if (AbstractStreamOperator.class.isAssignableFrom(field.getType())) {
                field.setAccessible(true);
                return (AbstractStreamOperator<?>) field.get(context);
            }
        }
        throw new NoSuchFieldException(context.getClass().getName() + " has no operator");
    }

    /** Checkpoints run the action with this argument, from the one that is being taken until {@link #clear}. */
    void set(long argument) throws Exception {
        arguments.update(List.of(argument));
    }

    void clear() {
        arguments.clear();
    }

    private static final class Caller extends TypeSerializerSingleton<Long> {
        private static final long serialVersionUID = 1;

        private final transient Thread task = Thread.currentThread();
        private final transient LongConsumer action;

        Caller(LongConsumer action) {
            this.action = action;
        }

        @Override
        public void serialize(Long argument, DataOutputView target) throws IOException {
            if (Thread.currentThread() != task) { // a state backend need not have an asynchronous part
                action.accept(argument);
            }
            target.writeLong(argument);
        }

        @Override
        public TypeSerializerSnapshot<Long> snapshotConfiguration() {
            return LongSerializer.INSTANCE.snapshotConfiguration();
        }

        @Override
        public Long deserialize(DataInputView source) throws IOException {
            return source.readLong();
        }

        @Override
        public Long deserialize(Long reuse, DataInputView source) throws IOException {
            return source.readLong();
        }

        @Override
        public Long copy(Long from) {
            return from;
        }

        @Override
        public Long copy(Long from, Long reuse) {
            return from;
        }

        @Override
        public void copy(DataInputView source, DataOutputView target) throws IOException {
            target.writeLong(source.readLong());
        }

        @Override
        public Long createInstance() {
            return 0L;
        }

        @Override
        public boolean isImmutableType() {
            return true;
        }

        @Override
        public int getLength() {
            return Long.BYTES;
        }
    }
}
