import java.util.List;
import org.opensearch.common.logging.LogConfigurator;
import org.opensearch.common.settings.Settings;
import org.opensearch.env.Environment;
import org.opensearch.node.Node;
import org.opensearch.transport.Netty4Plugin;

/** One OpenSearch node from its Maven artifacts. Arguments: pairs of a setting and its value. */
public class StartOpenSearch extends Node {
    StartOpenSearch(Settings settings) {
        super(new Environment(settings, null), List.of(Netty4Plugin.class), true);
    }

    public static void main(String[] arguments) throws Exception {
        Settings.Builder settings = Settings.builder();
        for (int i = 0; i < arguments.length; i += 2) {
            settings.put(arguments[i], arguments[i + 1]);
        }
        LogConfigurator.configureWithoutConfig(settings.build());
        new StartOpenSearch(settings.build()).start();
        Thread.currentThread().join();
    }
}
