import COpenSSL
import CShims

/// Prepares libssl once per process.
enum LibSSL {
    /// The initialisation flags.
    ///
    /// `NO_ATEXIT` prevents occasional crashes when the process exits while another thread is inside libssl.
    /// `NO_LOAD_CONFIG` skips the machine's openssl.cnf, which could weaken `TLSContext`'s settings and takes a fifth
    /// of the CLI's startup time to read.
    static let options = UInt64(OPENSSL_INIT_NO_ATEXIT) | UInt64(OPENSSL_INIT_NO_LOAD_CONFIG)

    /// Initialises the library on first access.
    static let isReady =
        OPENSSL_init_crypto(options, nil) == 1 && OPENSSL_init_ssl(options, nil) == 1 && godwit_window_setup() == 1

    /// Initialises the library and clears this thread's error queue, so that stale errors are not reported later.
    static func prepareCall() {
        precondition(isReady, "libssl cannot be initialised: the process has no memory, or the library is damaged")
        clearErrors()
    }

    /// Empties this thread's error queue; checking first is cheaper than clearing its sixteen slots.
    static func clearErrors() {
        if ERR_peek_error() != 0 { ERR_clear_error() }
    }
}
