import java.time.Duration;
import java.util.List;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.core.io.support.ResourcePropertySource;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;
import org.springframework.vault.authentication.LifecycleAwareSessionManager;
import org.springframework.vault.authentication.LifecycleAwareSessionManagerSupport.FixedTimeoutRefreshTrigger;
import org.springframework.vault.client.ClientHttpRequestFactoryFactory;
import org.springframework.vault.client.VaultClients;
import org.springframework.vault.config.EnvironmentVaultConfiguration;
import org.springframework.vault.core.VaultTemplate;
import org.springframework.vault.support.*;

/** Uses the transit API with the properties of the manual. Prints one line for each step. */
public class Story {
    public static void main(String[] arguments) throws Exception {
        try (var spring = new AnnotationConfigApplicationContext()) {
            spring.getEnvironment().getPropertySources().addFirst(new ResourcePropertySource("file:vault.properties"));
            spring.register(EnvironmentVaultConfiguration.class);
            spring.refresh();
            useKeys(spring.getBean(VaultTemplate.class));
            renewAndLogInAgain(spring.getBean(EnvironmentVaultConfiguration.class));
        }
    }

    static void useKeys(VaultTemplate vault) {
        var transit = vault.opsForTransit();
        transit.createKey("spring");
        var old = transit.encrypt("spring", "hello");
        transit.rotate("spring");
        System.out.println(transit.decrypt("spring", old));
        System.out.println(transit.rewrap("spring", old).substring(0, 9));
        System.out.println(transit.getKey("spring").getLatestVersion());

        var context = VaultTransitContext.fromContext("tenant".getBytes());
        var batch = transit.encrypt("spring", List.of(Plaintext.of("a").with(context), Plaintext.of("b")));
        var ciphertexts = batch.stream().map(VaultEncryptionResult::get).toList();
        System.out.println(transit.decrypt("spring", ciphertexts).stream().map(VaultDecryptionResult::getAsString).toList());

        transit.createKey("spring-signer", VaultTransitKeyCreationRequest.ofKeyType("ecdsa-p256"));
        var signature = transit.sign("spring-signer", Plaintext.of("hello"));
        System.out.println(transit.verify("spring-signer", Plaintext.of("hello"), signature));
        System.out.println(transit.verify("spring-signer", Plaintext.of("other"), signature));

        transit.configureKey("spring", VaultTransitKeyConfiguration.builder().deletionAllowed(true).build());
        transit.deleteKey("spring");
        System.out.println(transit.getKeys().stream().filter(name -> name.startsWith("spring")).toList());
    }

    /** The renewal that Spring makes just before the end of the hour comes after three seconds here. */
    static void renewAndLogInAgain(EnvironmentVaultConfiguration settings) throws Exception {
        var scheduler = new ThreadPoolTaskScheduler();
        scheduler.initialize();
        var requests = ClientHttpRequestFactoryFactory.create(settings.clientOptions(), settings.sslConfiguration());
        var rest = VaultClients.createRestTemplate(settings.vaultEndpoint(), requests);
        var trigger = new FixedTimeoutRefreshTrigger(Duration.ofSeconds(3597), Duration.ofSeconds(3599));
        var sessions = new LifecycleAwareSessionManager(settings.clientAuthentication(), scheduler, rest, trigger);
        var first = sessions.getSessionToken().getToken();
        var vault = new VaultTemplate(settings.vaultEndpoint(), requests, sessions);
        var expiry = vault.read("auth/token/lookup-self").getData().get("expire_time");
        while (expiry.equals(vault.read("auth/token/lookup-self").getData().get("expire_time"))) {
            Thread.sleep(100);
        }
        System.out.println(first.equals(sessions.getSessionToken().getToken()) ? "the same token" : "a new token");

        vault.write("auth/token/revoke-self", null);
        for (int attempt = 0; attempt < 600 && first.equals(sessions.getSessionToken().getToken()); attempt++) {
            Thread.sleep(100);
        }
        System.out.println(first.equals(sessions.getSessionToken().getToken()) ? "the same token" : "a new token");
        scheduler.shutdown();
    }
}
