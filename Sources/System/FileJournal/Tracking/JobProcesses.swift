internal import CFanotify
internal import Glibc
internal import LinuxSystem

/// Tells whether a process belongs to the container, even if it has exited by the time that its event is read.
///
/// A living process is recognized by its mount namespace. For the others, the kernel's process connector names the
/// parent of each new process.
final class JobProcesses {
    /// The number of remembered processes above which those that have exited are forgotten.
    private static let limit = 50_000
    private static let ancestorLimit = 256

    private let forks: OpenFile?
    private var first: Int32?
    private var namespace: String?
    private var authors: [Int32: Author] = [:]
    private var parents: [Int32: Int32] = [:]
    private var hasMissedForks = false
    private var lastActivity: Int64 = 0

    init() {
        let descriptor = godwit_watch_forks()
        forks = descriptor < 0 ? nil : OpenFile(owning: descriptor)
    }

    /// Readable when ``update()`` has work; nil if the kernel does not report new processes.
    var descriptor: Int32? { forks?.descriptor }

    /// Whether the job has opened or renamed a file within the last tenth of a second.
    var isJobActive: Bool { MonotonicClock.nanoseconds() - lastActivity < 100_000_000 }

    func noteActivity() { lastActivity = MonotonicClock.nanoseconds() }

    /// Takes a process and its descendants for the container's.
    func attach(to process: Int32) {
        update()
        first = process
        namespace = Self.namespace(of: process)
        adoptDescendants()
    }

    /// Learns of new processes; call it after reading events, and before asking for their authors.
    func update() {
        guard let forks else { return }
        var parent: Int32 = 0
        var child: Int32 = 0
        for _ in 0..<Self.limit {
            if unsafe godwit_read_fork(forks.descriptor, &parent, &child) == 0 {
                parents[child] = parent
                // The child of an outside process can still enter the container, as that of `job exec` does.
                authors[child] = authors[parent] == .job ? .job : nil
            } else if errno == ENOBUFS {
                hasMissedForks = true
            } else {
                return
            }
        }
    }

    func author(of process: Int32) -> Author {
        // The kernel reports 0 for a process outside this PID namespace.
        guard process > 0 else { return .other }
        let isReliable = forks != nil && !hasMissedForks
        for ancestor in sequence(first: process, next: { self.parents[$0] }).prefix(Self.ancestorLimit) {
            let known = authors[ancestor] ?? Self.namespace(of: ancestor).map { $0 == namespace ? Author.job : .other }
            guard let known else { continue }
            authors[ancestor] = known
            authors[process] = known
            return known
        }
        return isReliable ? .other : .unknown
    }

    /// Forgets the processes that have exited, after `drain` has handled their last events.
    func prune(drain: () -> Void) {
        guard forks == nil || hasMissedForks || authors.count + parents.count > Self.limit else { return }
        let gone = Set(authors.keys).union(parents.keys).filter { kill($0, 0) != 0 }
        if hasMissedForks { adoptDescendants() }
        drain()
        hasMissedForks = false
        for process in gone {
            authors[process] = nil
            parents[process] = nil
        }
    }

    private func adoptDescendants() {
        var unvisited = first.map { [$0] } ?? []
        var visited: Set<Int32> = []
        while let process = unvisited.popLast() {
            guard visited.insert(process).inserted else { continue }
            authors[process] = .job
            for thread in (try? FileSystem.list("/proc/\(process)/task")) ?? [] {
                let children = (try? FileSystem.readText("/proc/\(process)/task/\(thread)/children")) ?? ""
                unvisited += children.split(whereSeparator: \.isWhitespace).compactMap { Int32($0) }
            }
        }
    }

    private static func namespace(of process: Int32) -> String? { FileSystem.linkTarget("/proc/\(process)/ns/mnt") }
}
