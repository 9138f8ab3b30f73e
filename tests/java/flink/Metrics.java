// SPDX-License-Identifier: Apache-2.0
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.flink.metrics.Counter;
import org.apache.flink.metrics.Gauge;
import org.apache.flink.metrics.Metric;
import org.apache.flink.metrics.MetricConfig;
import org.apache.flink.metrics.MetricGroup;
import org.apache.flink.metrics.reporter.MetricReporter;
import org.apache.flink.metrics.reporter.MetricReporterFactory;

/** Prints what the sink's metrics showed when their task ended. Flink finds it by name in META-INF/services. */
public final class Metrics implements MetricReporterFactory, MetricReporter {
    /** The last one of each name. */
    static final Map<String, Metric> ADDED = new ConcurrentHashMap<>();

    @Override
    public MetricReporter createMetricReporter(Properties properties) {
        return this;
    }

    @Override
    public void open(MetricConfig config) {
    }

    @Override
    public void close() {
    }

    @Override
    public void notifyOfAddedMetric(Metric metric, String name, MetricGroup group) {
        ADDED.put(name, metric);
    }

    @Override
    public void notifyOfRemovedMetric(Metric metric, String name, MetricGroup group) {
        String full = group.getMetricIdentifier(name, text -> text.replaceAll("[^A-Za-z0-9]", "_"));
        if (full.contains(".Sink__")) {
            Object value = metric instanceof Counter ? ((Counter) metric).getCount()
                : metric instanceof Gauge ? ((Gauge<?>) metric).getValue() : "";
            System.out.println("metric " + full.substring(full.indexOf(".Sink__") + 1) + " " + value);
        }
    }
}
