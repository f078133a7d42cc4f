internal import CLinux
internal import Glibc

/// A thread of the operating system, for calls that block for long.
package enum SystemThread {
    private final class Body {
        let name: String
        let run: @Sendable () -> Void
        init(name: String, run: @escaping @Sendable () -> Void) {
            self.name = name
            self.run = run
        }
    }

    /// Limits malloc to two arenas: the next thread gets the second one, and later threads share both.
    ///
    /// This speeds up a program that runs for only milliseconds. Two threads would contend for a single arena, and
    /// glibc grows each further arena with one system call per page.
    package static func limitMallocArenas() { godwit_shape_heaps(2, 2 << 20) }

    /// Starts a detached thread.
    package static func start(name: String, _ body: @escaping @Sendable () -> Void) throws(SystemError) {
        unsafe try start(name: name, attributes: nil, body)
    }

    /// Starts a detached thread on a different CPU from the caller's, if there is one.
    ///
    /// The thread is not pinned to that CPU.
    ///
    /// Linux often queues a new thread behind its creator for some milliseconds, even while another CPU is idle.
    package static func startOnOtherCPU(name: String, _ body: @escaping @Sendable () -> Void) throws(SystemError) {
        var attributes = pthread_attr_t()
        unsafe pthread_attr_init(&attributes)
        defer { unsafe pthread_attr_destroy(&attributes) }
        unsafe godwit_avoid_this_processor(&attributes)
        unsafe try start(name: name, attributes: &attributes) {
            godwit_allow_all_processors()
            body()
        }
    }

    private static func start(
        name: String,
        attributes: UnsafePointer<pthread_attr_t>?,
        _ body: @escaping @Sendable () -> Void
    ) throws(SystemError) {
        let box = unsafe Unmanaged.passRetained(Body(name: name, run: body))
        var thread = pthread_t()
        let failure = unsafe pthread_create(
            &thread,
            attributes,
            { argument in
                guard let argument = unsafe argument else { return nil }
                let body = unsafe Unmanaged<Body>.fromOpaque(argument).takeRetainedValue()
                ProcessControl.nameThread(body.name)
                body.run()
                return nil
            },
            box.toOpaque()
        )
        guard failure == 0 else {
            unsafe box.release()
            throw SystemError("start thread", name, code: failure)
        }
        pthread_detach(thread)
    }
}

/// Runs a blocking call on a dedicated thread, so that it does not occupy Swift's cooperative thread pool.
package func onThread<Result: Sendable>(_ body: @escaping @Sendable () -> Result) async -> Result {
    await withCheckedContinuation { (continuation: CheckedContinuation<Result, Never>) in
        let run: @Sendable () -> Void = { continuation.resume(returning: body()) }
        // If no thread can be started, block the current one.
        do throws(SystemError) { try SystemThread.start(name: "godwit-wait", run) } catch { run() }
    }
}

/// Like ``onThread(_:)``, for a call that throws.
package func tryOnThread<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
    try await onThread { Result(catching: body) }.get()
}
