import ClusterState
import ControlMessages
import JobModel
import SwiftProtobuf

extension WireTrashReply {
    private static let itemLimit = 1000
    private static let byteLimit = 512 << 10

    init(_ all: [TrashItem], in state: ClusterState) {
        self.init()
        var remainingBytes = Self.byteLimit
        items = all.prefix(Self.itemLimit).map { $0.wire(in: state) }.prefix { item in
            remainingBytes -= item.detail.utf8.count + 300
            return remainingBytes > 0
        }
        count = UInt32(clamping: all.count)
        sizeBytes = all.reduce(ByteCount.zero) { $0 + $1.size }.rawValue
    }
}

extension TrashItem {
    fileprivate func wire(in state: ClusterState) -> WireTrashItem {
        var wire = WireTrashItem()
        wire.id = id
        wire.kind = kind.rawValue
        wire.name = name
        wire.user = owner.rawValue
        wire.removedBy = by?.rawValue ?? ""
        wire.removedUnixSeconds = removed.seconds
        wire.expiresUnixSeconds = expires.seconds
        wire.sizeBytes = size.rawValue
        wire.detail = [isLost(in: state) ? "lost" : "", detail].filter { !$0.isEmpty }.joined(separator: ", ")
        return wire
    }

    private func isLost(in state: ClusterState) -> Bool {
        switch content {
        case .dataset(let settings, let numbers):
            let versions = state.datasets[settings.name]?.versions ?? []
            return versions.contains { numbers.contains($0.id.number) && state.isLost($0) }
        case .volume(let id): return state.volumes[id].map { state.isLost($0) } ?? false
        case .secret, .result, .work, .checkpoint, .output, .messages: return false
        }
    }

    private var detail: String {
        switch content {
        case .dataset(_, let versions):
            name.contains("@") ? "" : versions.count == 1 ? "1 version" : "\(versions.count) versions"
        case .secret(_, let wasReplaced): wasReplaced ? "overwritten" : ""
        case .result(let folder, _): "was in \(folder.origin)"
        case .work: isOverwritten ? "overwritten" : size > .zero ? "with its memory" : ""
        case .volume: isOverwritten ? "overwritten files" : ""
        case .checkpoint(let job, let generation): "generation \(generation) of \(job)"
        case .messages(_, let calls): calls.count == 1 ? "of 1 discarded call" : "of \(calls.count) discarded calls"
        case .output: ""
        }
    }

    /// Says what a restore has brought back, and what its user may still have to do.
    func restorationMessage(as newName: String?, before: ClusterState, after: ClusterState) -> String {
        let restored = "\(kind.rawValue) \(name) is restored"
        switch content {
        case .dataset(let settings, let versions):
            guard let present = before.datasets[settings.name], present.created != settings.created else {
                return restored
            }
            guard present.removed == nil else { return restored + ", without its grants" }
            let newest = DatasetVersionID(settings.name, versions.last ?? 0)
            return restored + " into the new dataset of that name, under its old numbers, such as \(newest), and "
                + "without its grants"
        case .volume:
            let loss = after.volumes[VolumeID(newName ?? name, of: owner)].flatMap { after.lossMessage(of: $0) }
            return restored + (newName.map { " as \($0)" } ?? "") + (loss.map { ". \($0)" } ?? "")
        case .secret:
            return restored
                + (before.secrets.secret(name, of: owner) == nil ? "" : "; the value that it had is in the trash")
        case .checkpoint(_, let generation): return "checkpoint \(generation) of \(name) is restored"
        case .messages:
            return "the discarded calls of \(name) are restored; `godwit function retry \(name)` repeats them"
        case .output: return restored + "; `godwit output list` shows it"
        case .result(let folder, _):
            return restored + "; a newer result has its place, so it stays in \(folder.path) on node \(folder.node)"
        case .work(let id):
            if isOverwritten { return restored + "; the definition that it had is in the trash" }
            guard let record = after.job(id) else { return restored }
            if kind == .workspace {
                let isAsleep = record.service?.desired == 0
                return restored + (isAsleep ? "; `godwit workspace open \(name)` wakes it" : ", but not its memory")
            }
            if let stack = before.job(id)?.specification.stack?.stack, record.specification.stack == nil {
                return restored + ", but not as part of stack \(stack); apply the stack's file to add it"
            }
            let hasFailedCalls = kind == .function && !after.callsForRetry(of: id).isEmpty
            return restored + (hasFailedCalls ? "; `godwit function retry \(name)` repeats its unfinished calls" : "")
        }
    }
}
