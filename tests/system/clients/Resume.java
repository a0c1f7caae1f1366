// Watches the key k with jetcd, and prints "created" and then each value. See resume.py.
//
// usage: Resume ENDPOINT USER PASSWORD
import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.options.WatchOption;
import java.util.concurrent.atomic.AtomicBoolean;

public class Resume {
    public static void main(String[] args) throws Exception {
        var client = Client.builder().endpoints(args[0]).user(ByteSequence.from(args[1], UTF_8))
                .password(ByteSequence.from(args[2], UTF_8)).build();
        var created = new AtomicBoolean();
        var options = WatchOption.builder().withCreateNotify(true).build();
        client.getWatchClient().watch(ByteSequence.from("k", UTF_8), options, response -> {
            if (!created.getAndSet(true)) System.out.println("created");
            response.getEvents().forEach(event -> System.out.println(event.getKeyValue().getValue().toString(UTF_8)));
        }, error -> System.err.println(error));
        Thread.currentThread().join();
    }
}
