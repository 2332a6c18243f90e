package io.github.rmqlite;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.math.BigInteger;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Locale;
import java.util.Map;

/** Finds the executable: in {@code RMQ_LITE_BIN}, then in a jar on the class path, then on the {@code PATH}. */
final class Executable {
    private static final int BUFFER_BYTES = 1 << 16;
    private static Path extracted;

    private Executable() {}

    /** Returns the command that runs rmq-lite. */
    static synchronized String find() {
        String named = System.getenv().getOrDefault("RMQ_LITE_BIN", "");
        if (!named.isEmpty()) {
            return named;
        }
        String platform = platform(System.getProperty("os.name"), System.getProperty("os.arch"));
        String name = platform.startsWith("windows-") ? "rmq-lite.exe" : "rmq-lite";
        URL bundled = Executable.class.getClassLoader().getResource("rmq-lite-bin/" + platform + "/" + name);
        if (bundled == null) {
            return name;
        }
        if (extracted == null || !Files.exists(extracted)) {
            try {
                extracted = extract(bundled, name, cache(platform, System.getenv(), System.getProperty("user.home")));
            } catch (IOException cause) {
                throw new UncheckedIOException("cannot extract " + bundled + ": set RMQ_LITE_BIN to an rmq-lite executable", cause);
            }
        }
        return extracted.toString();
    }

    /** Returns the platform as the artifacts name it, such as {@code macos-aarch64}. */
    static String platform(String osName, String osArch) {
        String os = osName.toLowerCase(Locale.ROOT);
        String arch = osArch.equals("amd64") ? "x86_64" : osArch.equals("arm64") ? "aarch64" : osArch;
        if (os.startsWith("windows")) {
            // Windows on ARM emulates x86-64.
            return "windows-x86_64";
        }
        return (os.startsWith("mac") ? "macos" : os) + "-" + arch;
    }

    /** Returns the user's cache directory for executables. The path is relative if the user has no home directory. */
    static Path cache(String platform, Map<String, String> env, String home) {
        boolean windows = platform.startsWith("windows-");
        Path root = Paths.get(env.getOrDefault(windows ? "LOCALAPPDATA" : "XDG_CACHE_HOME", ""));
        if (!root.isAbsolute()) {
            root = Paths.get(home, windows ? "AppData/Local" : platform.startsWith("macos-") ? "Library/Caches" : ".cache");
        }
        return root.resolve("rmq-lite-java");
    }

    /** Copies the executable into the cache or, if that is unusable, into a private temporary directory. */
    static Path extract(URL bundled, String name, Path cache) throws IOException {
        String digest = sha256(bundled);
        IOException unusable = new IOException("the user has no home directory");
        if (cache.isAbsolute()) {
            try {
                return install(bundled, digest, createPrivateDirectories(cache.resolve(digest)).resolve(name));
            } catch (IOException cause) {
                unusable = cause;
            }
        }
        // Containers often run builds as a user without a writable home directory.
        try {
            Path directory = Files.createTempDirectory("rmq-lite-java");
            directory.toFile().deleteOnExit();
            directory.resolve(name).toFile().deleteOnExit();
            return install(bundled, digest, directory.resolve(name));
        } catch (IOException cause) {
            cause.addSuppressed(unusable);
            throw cause;
        }
    }

    /** Renames a complete copy into place, so that concurrent JVMs need no lock and never run a partial file. */
    private static Path install(URL bundled, String digest, Path target) throws IOException {
        if (isIntact(target, digest)) {
            return target;
        }
        Path partial = Files.createTempFile(target.getParent(), "partial", null);
        try {
            try (InputStream in = bundled.openStream(); OutputStream out = Files.newOutputStream(partial)) {
                byte[] buffer = new byte[BUFFER_BYTES];
                for (int length; (length = in.read(buffer)) >= 0;) {
                    out.write(buffer, 0, length);
                }
            }
            if (!partial.toFile().setExecutable(true) || !Files.isExecutable(partial)) {
                throw new IOException("files in " + target.getParent() + " cannot be executed");
            }
            if (!isIntact(target, digest)) {
                Files.move(partial, target, StandardCopyOption.ATOMIC_MOVE);
            }
        } catch (IOException cause) {
            // Windows refuses to replace the copy that another JVM has just installed and started.
            if (!isIntact(target, digest)) {
                throw cause;
            }
        } finally {
            Files.deleteIfExists(partial);
        }
        return target;
    }

    private static Path createPrivateDirectories(Path directory) throws IOException {
        if (!directory.getFileSystem().supportedFileAttributeViews().contains("posix")) {
            return Files.createDirectories(directory);
        }
        return Files.createDirectories(directory, PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------")));
    }

    private static boolean isIntact(Path file, String digest) throws IOException {
        return Files.isExecutable(file) && sha256(file.toUri().toURL()).equals(digest);
    }

    private static String sha256(URL content) throws IOException {
        try (InputStream in = content.openStream()) {
            MessageDigest digest = MessageDigest.getInstance("SHA-256");
            byte[] buffer = new byte[BUFFER_BYTES];
            for (int length; (length = in.read(buffer)) >= 0;) {
                digest.update(buffer, 0, length);
            }
            return String.format("%064x", new BigInteger(1, digest.digest()));
        } catch (NoSuchAlgorithmException cause) {
            throw new IllegalStateException("every JVM has SHA-256", cause);
        }
    }
}
