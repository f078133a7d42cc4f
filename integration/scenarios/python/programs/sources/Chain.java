import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.security.MessageDigest;

/** Reads its state from a file in each step, and replaces that file by a rename. */
class Chain {
    public static void main(String[] arguments) throws Exception {
        var digest = MessageDigest.getInstance("SHA-512");
        var state = Files.write(Path.of("state"), new byte[64]);
        for (int step = 0; step < 100; step++) {
            var bytes = Files.readAllBytes(state);
            for (int i = 0; i < 10000; i++) bytes = digest.digest(bytes);
            Files.move(Files.write(Path.of("state.new"), bytes), state, StandardCopyOption.ATOMIC_MOVE);
        }
    }
}
