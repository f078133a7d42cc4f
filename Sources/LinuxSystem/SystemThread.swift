internal import CLinux
internal import Glibc

/// A thread of the operating system, for calls that block for long.
package enum SystemThread {
    private final class Body {
        let name: String
        let run: @Sendable () -> Void
        init(name: String, run: @escaping @Sendable () -> Void) { (self.name, self.run) = (name, run) }
    }

    /// Lets the threads that start from now on allocate from the process's first heap.
    ///
    /// For a program that lives for milliseconds: glibc grows further heaps page by page, with a system call each.
    package static func shareHeap() { godwit_limit_heaps(1) }

    /// Starts a detached thread.
    package static func start(name: String, _ body: @escaping @Sendable () -> Void) throws(SystemError) {
        let box = unsafe Unmanaged.passRetained(Body(name: name, run: body))
        var thread = pthread_t()
        let failure = unsafe pthread_create(
            &thread,
            nil,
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

/// Runs a call that blocks for long on a thread of its own: the tasks' few threads must stay free.
package func onThread<Result: Sendable>(_ body: @escaping @Sendable () -> Result) async -> Result {
    await withCheckedContinuation { (continuation: CheckedContinuation<Result, Never>) in
        let run: @Sendable () -> Void = { continuation.resume(returning: body()) }
        // No thread to be had: better slow than not at all.
        do throws(SystemError) { try SystemThread.start(name: "godwit-wait", run) } catch { run() }
    }
}

/// As ``onThread(_:)``, for what can fail.
package func tryOnThread<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
    try await onThread { Result(catching: body) }.get()
}
