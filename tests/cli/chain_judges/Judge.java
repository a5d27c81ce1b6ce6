import java.io.FileInputStream;
import java.security.cert.*;
import java.util.*;

/** Prints the files whose chains are valid. The arguments are the CA's file, and then those files. */
public class Judge {
    public static void main(String[] files) throws Exception {
        var factory = CertificateFactory.getInstance("X.509");
        var root = (X509Certificate) factory.generateCertificate(new FileInputStream(files[0]));
        var parameters = new PKIXParameters(Set.of(new TrustAnchor(root, null)));
        parameters.setRevocationEnabled(false);
        for (var file : Arrays.copyOfRange(files, 1, files.length)) {
            var chain = List.copyOf(factory.generateCertificates(new FileInputStream(file)));
            try {
                CertPathValidator.getInstance("PKIX").validate(factory.generateCertPath(chain), parameters);
                System.out.println(file);
            } catch (CertPathValidatorException refusal) {
                System.err.println(refusal);
            }
        }
    }
}
