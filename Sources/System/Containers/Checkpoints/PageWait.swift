internal import LinuxSystem

/// Measures how long a container is stalled on page faults during a post-copy restore.
///
/// It samples the container's threads, because the page server does not see the time that a fault spends in CRIU or
/// queued behind background requests.
enum PageWait {
    /// The fraction of active threads that wait for a page, judged by `wchan`, which is 0 for a running thread.
    static func share(ofWaitChannels channels: [String]) -> Double {
        let waiting = channels.count { $0.contains("userfault") }
        return waiting == 0 ? 0 : Double(waiting) / Double(waiting + channels.count { $0 == "0" })
    }

    /// Samples until the memory has arrived, using a tenth of one core at most.
    static func measure(_ group: any ProcessGroup, during server: PostCopyServer) async -> Duration {
        var total = Duration.zero
        var last = ContinuousClock.now
        while !server.hasEnded, !Task.isCancelled {
            let began = ContinuousClock.now
            var channels: [String] = []
            for process in (try? group.processes()) ?? [] {
                let threads = (try? FileSystem.list("/proc/\(process)/task")) ?? []
                channels += threads.compactMap {
                    try? FileSystem.readText("/proc/\(process)/task/\($0)/wchan", limit: 512)
                }
            }
            let now = ContinuousClock.now
            total += (now - last) * share(ofWaitChannels: channels)
            last = now
            try? await Task.sleep(for: min(.seconds(1), max(.milliseconds(5), (now - began) * 9)))
        }
        return total
    }
}

extension ContainerRuntime {
    /// Waits until a container's memory has arrived, and returns how long the container waited for pages meanwhile.
    package func pageWait(of id: ContainerID) async -> Duration {
        guard let server = postCopyServer(of: id), let group = try? group(of: id) else { return .zero }
        return await PageWait.measure(group, during: server)
    }
}
