import ClusterState
import ControlMessages
import JobModel
import ServicePlanning
import SwiftProtobuf

extension ServiceView {
    /// The time over which `service show` counts requests.
    private static let loadWindow = Duration.seconds(10)

    /// The service without its instances and versions.
    var wireSummary: WireService {
        var wire = WireService()
        wire.id = record.id.rawValue
        wire.name = record.specification.name
        wire.user = record.submitter.rawValue
        wire.stack = record.specification.stack?.stack ?? ""
        wire.state = displayState
        wire.message = displayMessage
        wire.isSettled = isSettled
        wire.desired = UInt32(clamping: desiredCount)
        wire.ready = UInt32(clamping: readyCount)
        switch bounds {
        case .range(let minimum, let maximum):
            wire.minimum = UInt32(clamping: minimum)
            wire.maximum = UInt32(clamping: maximum)
        case .everyNode: wire.everyNode = true
        }
        wire.targetVersion = UInt32(clamping: status.target)
        wire.stableVersion = UInt32(clamping: status.stable ?? 0)
        wire.guaranteeVcpus = status.guarantee.rawValue
        wire.scalingLimit = status.limit?.rawValue ?? ""
        for route in servedRoutes {
            let text =
                switch route {
                case .http(let host, let path, let certificate, _):
                    "\(certificate == nil ? "http" : "https")://\(host)\(path)"
                case .tcp(let port, _, _): "tcp:\(port)"
                }
            wire.routes.append(text)
            let keys = (route.options.login == nil ? [] : ["login"]) + (route.options.allowed == nil ? [] : ["allow"])
            if !keys.isEmpty { wire.protections[text] = keys.joined(separator: ", ") }
        }
        return wire
    }

    func wire(in state: ClusterState) -> WireService {
        var wire = wireSummary
        wire.address = state.stableAddress(of: self)?.description ?? ""
        // The completed instances are listed until they are archived, so that `service logs` finds their output.
        let completed = status.completed.compactMap { state.job(record.id.child($0)) }
        wire.instances = (completed + instances).map(\.wireInstance)
        if !settings.routes.isEmpty {
            wire.ingressNodes = state.ingressNodes(within: allowedSites).map(\.node.rawValue)
        }
        wire.versions = status.versions.map { version in
            .with { wire in
                wire.number = UInt32(clamping: version.number)
                wire.createdBy = version.by.rawValue
                wire.createdUnixSeconds = version.created.seconds
                wire.failure = version.failure?.message ?? ""
                wire.image = state.job(version.template)?.pinnedImageText ?? ""
                let image = state.job(version.template)?.specification.imageDataset
                let built = image.flatMap { image in image.number.flatMap { state.datasets[image.name]?.version($0) } }
                wire.commit = built?.image?.build?.commit ?? ""
                wire.awaitsImage = state.job(version.template)?.specification.awaitsImage == true
                switch version.cause {
                case .applied: wire.cause = "applied"
                case .restarted: wire.cause = "restarted"
                case .delivered: wire.cause = "delivered"
                case .secretChanged(let name):
                    wire.cause = "secretChanged"
                    wire.secret = name
                }
            }
        }
        return wire
    }

    func wireLoad(_ load: ServiceLoad, now: Timestamp) -> WireService.Load {
        let traffic = load.traffic(of: record.id, within: Self.loadWindow, now: now)
        let percentile = if case .latency(_, let percentile) = settings.target { percentile } else { 95.0 }
        return .with {
            $0.seconds = traffic.seconds
            $0.percentile = percentile
            $0.requests = UInt64(clamping: traffic.requests)
            $0.errors = UInt64(clamping: traffic.errors)
            $0.inFlight = UInt32(clamping: load.inFlight(of: record.id))
            $0.waiting = UInt32(clamping: load.waitingRequests(for: record.id))
            $0.latencySeconds = traffic.latency(percentile: percentile) ?? 0
        }
    }

    private var readyCount: Int { instances.count(where: \.isServing) }

    private var desiredCount: Int {
        guard bounds == .everyNode else { return max(0, status.desired - status.completed.count) }
        return instances.count { $0.instance?.retirement == nil }
    }

    private var displayState: String {
        if isRemoving { return "removing" }
        if record.blockers.lock != nil { return "paused" }
        if instances.isEmpty, !mayAddInstances { return "waiting" }
        if bounds == .range(minimum: 0, maximum: 0), readyCount == 0 { return "stopped" }
        switch status.update?.phase {
        case .paused: return "paused"
        case _ where status.stable == nil: return "starting"
        case .canary: return "canary"
        case .rolling: return "updating"
        case nil where hasCompleted: return "completed"
        case nil: return desiredCount == 0 && readyCount == 0 && bounds != .everyNode ? "asleep" : "running"
        }
    }

    /// Whether the service is in a steady state, or is only waiting for a user to promote its canaries.
    private var isSettled: Bool {
        guard !isRemoving, status.stable != nil else { return false }
        if let update = status.update {
            let canaries = instances.count { $0.isServing && $0.instance?.version == status.target }
            return update.phase == .canary && settings.update.promoteAfter == nil
                && canaries >= settings.update.canaries
        }
        if case .range(let minimum, let maximum) = bounds, status.desired < minimum || status.desired > maximum {
            return false
        }
        return readyCount == desiredCount && instances.allSatisfy { $0.isServing || $0.isAsleep }
    }

    /// The most relevant status message; empty if the service is healthy.
    private var displayMessage: String {
        if let lockMessage = record.lockMessage, !isRemoving { return lockMessage }
        if let full = instances.lazy.compactMap(\.blockers.fullVolume).first { return full.message }
        if displayState == "waiting" { return record.message }
        if status.update?.phase == .paused, let version = status.versions.first(where: { $0.number == status.target }) {
            let subject = status.stable == nil ? "Version" : "The update to version"
            return "\(subject) \(version.number) has failed: \(version.failure?.message ?? "see its history")"
        }
        if isSettled, status.update != nil {
            return "The canaries are ready; run `godwit service promote \(record.specification.name)` to go on."
        }
        let unreadyInstances = instances.filter { !$0.isServing && !$0.isAsleep && $0.instance?.retirement == nil }
        guard let job = unreadyInstances.last(where: { $0.instance?.lastFailure != nil }) ?? unreadyInstances.last
        else { return status.pending.map { "Version \($0) waits for its turn in the stack's update." } ?? "" }
        let stage = job.state == .running ? "Its readiness check has not passed yet." : job.message
        return "\(job.specification.name) is not ready: \(job.instance?.lastFailure ?? stage)"
    }
}

extension JobRecord {
    fileprivate var pinnedImageText: String {
        switch pinnedImage {
        case .dataset: pinnedImage.name
        case .registry(let reference): String(reference.trimmingPrefix("docker://"))
        case .ociFolder(let path, _), .ociArchive(let path, _), .rootFolder(let path), .rootArchive(let path):
            path + (specification.files.imageDigest.map { "@sha256:\($0)" } ?? "")
        }
    }
}

extension JobRecord {
    fileprivate var wireInstance: WireService.Instance {
        .with { wire in
            wire.id = id.rawValue
            wire.name = specification.name
            wire.message = message
            wire.node = (state == .queued ? assignedNode : node)?.rawValue ?? ""
            wire.address = address.map { "\($0.address)" } ?? ""
            wire.version = UInt32(clamping: instance?.version ?? 0)
            wire.restarts = UInt32(clamping: instance?.restarts ?? 0)
            wire.lastFailure = instance?.lastFailure ?? ""
            wire.state =
                if instance?.hasCompleted == true { "completed" } else if isAsleep {
                    "asleep"
                } else if instance?.retirement != nil { "retiring" } else if isServing {
                    "ready"
                } else if state == .queued { "queued" } else if instance?.wasReady == true && state == .running {
                    "notReady"
                } else { "starting" }
        }
    }
}
