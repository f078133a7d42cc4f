import JobModel
import ClusterState
import ControlMessages
import SwiftProtobuf
import Transport

extension JobRecord {
    /// Adds the job's parent and the progress of its children to a summary.
    func addFlow(to summary: inout WireJobSummary) {
        summary.parentID = parent?.rawValue ?? ""
        if specification.service != nil || stack != nil {
            summary.kind = "service"
            summary.state = displayState.rawValue
            // Clients recognize a record without a container by the presence of `counts`.
            if instance == nil { summary.counts = .init() }
        }
        if let function {
            summary.kind = "function"
            summary.state = displayState.rawValue
            summary.counts.done = UInt32(clamping: function.completed)
        }
        guard let counts else { return }
        summary.counts = .with {
            $0.done = UInt32(clamping: counts.done)
            $0.failed = UInt32(clamping: counts.failed)
            $0.skipped = UInt32(clamping: counts.skipped)
            $0.left = UInt32(clamping: counts.left)
            $0.nextTurnUnixSeconds = flow?.schedule?.due?.seconds ?? 0
        }
        let ended = counts.done + counts.failed + counts.skipped
        summary.progress = flow?.schedule?.due == nil ? Double(ended) / Double(max(1, ended + counts.left)) : -1
        summary.state = displayState.rawValue
    }

    /// The state that users see: a parent is running from the start of its first child to the end of its last.
    var displayState: JobState {
        state == .queued && (role.isAlwaysActive || firstStarted != nil && counts?.left ?? 0 > 0)
            ? .running : state
    }

    /// The tasks that did not succeed, by how they ended.
    var wireFailedTasks: [WireFailedTasks] {
        guard let tasks, tasks.counts.failed > 0, let indices = specification.array?.indices else { return [] }
        var groups: [String: [Range<Int>]] = [:]
        var reasons: [String: Reason] = [:]
        for (positions, mark) in tasks.runs where mark.end != nil && mark.end != .completed {
            let end =
                switch mark.exit {
                case .exited(let code): "exit code \(code)"
                case .signalled(let number, let isOutOfMemory): isOutOfMemory ? "out of memory" : "signal \(number)"
                default: mark.isInDoubt ? "result in doubt" : mark.end?.rawValue ?? ""
                }
            groups[end, default: []].append(positions)
            reasons[end] =
                switch mark.exit {
                case .exited, .signalled: mark.exit?.reason(on: nil)
                default: Reason(mark.isInDoubt ? .resultInDoubt : Reason.Code(rawValue: end))
                }
        }
        return groups.sorted { $0.key < $1.key }.map { end, runs in
            let texts = runs.prefix(1000).map { indices[$0].description } + (runs.count > 1000 ? ["..."] : [])
            let count = UInt32(runs.map(\.count).reduce(0, +))
            return .with {
                $0.end = end
                $0.count = count
                $0.indices = texts.joined(separator: ",")
                if let reason = reasons[end] { $0.reason = reason.wire }
            }
        }
    }
}
