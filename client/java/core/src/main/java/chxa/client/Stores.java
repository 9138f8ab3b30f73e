// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/** A client's own trust store and key store. One that is not given is the JVM's. */
final class Stores {
    private Stores() {
    }

    /**
     * Reads the files. Each argument may be null.
     *
     * @throws IllegalArgumentException if a file cannot be used
     */
    static SSLContext context(String trustStore, String trustPassword, String keyStore, String keyPassword) {
        KeyManager[] keys = keyStore != null ? keys(keyStore, keyPassword)
            : keys(System.getProperty("javax.net.ssl.keyStore"), System.getProperty("javax.net.ssl.keyStorePassword"));
        try {
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(keys, trustStore == null ? null : trust(trustStore, trustPassword), null);
            return context;
        } catch (GeneralSecurityException | IOException e) {
            throw new IllegalArgumentException("cannot use the trust store " + trustStore + ": " + e, e);
        }
    }

    private static TrustManager[] trust(String path, String password) throws GeneralSecurityException, IOException {
        byte[] bytes = Files.readAllBytes(Path.of(path));
        KeyStore store;
        if (new String(bytes, StandardCharsets.ISO_8859_1).contains("-----BEGIN CERTIFICATE-----")) {
            store = KeyStore.getInstance("PKCS12");
            store.load(null, null);
            for (Certificate certificate :
                CertificateFactory.getInstance("X.509").generateCertificates(new ByteArrayInputStream(bytes))) {
                store.setCertificateEntry("ca" + store.size(), certificate);
            }
        } else {
            store = KeyStore.getInstance(Path.of(path).toFile(),
                password == null || password.isEmpty() ? null : password.toCharArray());
        }
        if (store.size() == 0) {
            throw new IOException("it has no certificate, or needs a password");
        }
        TrustManagerFactory factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        factory.init(store);
        return factory.getTrustManagers();
    }

    private static KeyManager[] keys(String path, String password) {
        if (path == null || path.equals("NONE")) {
            return null;
        }
        char[] secret = password == null ? new char[0] : password.toCharArray();
        try {
            KeyManagerFactory factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
            factory.init(KeyStore.getInstance(Path.of(path).toFile(), secret), secret);
            return factory.getKeyManagers();
        } catch (GeneralSecurityException | IOException | IllegalArgumentException e) {
            throw new IllegalArgumentException("cannot use the key store " + path + ": " + e, e);
        }
    }
}
