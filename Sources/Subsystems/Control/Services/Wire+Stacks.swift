import ClusterState
import ControlMessages
import JobModel
import SwiftProtobuf

// A stack is described as a service, so that every client can wait for it and show its versions.
extension StackView {
    /// The stack without its members and versions.
    func wireSummary(in state: ClusterState) -> WireService {
        let members = services.map(\.wireSummary)
        var wire = WireService()
        wire.id = record.id.rawValue
        wire.name = status.name
        wire.user = record.submitter.rawValue
        wire.isStack = true
        wire.state = displayState(members)
        wire.message = displayMessage(members, in: state)
        wire.isSettled = isSettled(members)
        wire.desired = members.reduce(0) { $0 + $1.desired }
        wire.ready = members.reduce(0) { $0 + $1.ready }
        wire.targetVersion = UInt32(clamping: status.target)
        wire.stableVersion = UInt32(clamping: status.stable ?? 0)
        wire.routes = members.flatMap(\.routes)
        wire.protections = members.reduce(into: [:]) { $0.merge($1.protections) { first, _ in first } }
        return wire
    }

    func wire(in state: ClusterState) -> WireService {
        var wire = wireSummary(in: state)
        wire.services = services.map { $0.wire(in: state) }
        wire.steps = status.parts.filter(\.isStep).compactMap { part in
            guard let job = state.job(part.job) else { return nil }
            return .with {
                $0.id = job.id.rawValue
                $0.name = job.specification.name
                $0.state = job.state.rawValue
                $0.message = job.message
                $0.node = job.node?.rawValue ?? ""
            }
        }
        wire.versions = status.versions.map { version in
            .with {
                $0.number = UInt32(clamping: version.number)
                $0.createdBy = version.by.rawValue
                $0.createdUnixSeconds = version.created.seconds
                $0.cause = version.cause == .restarted ? "restarted" : "applied"
                $0.failure = version.failure ?? ""
                let parts = version.number == status.target ? status.parts : version.parts ?? []
                $0.services = parts.compactMap { part in part.version.map { "\(part.name)@\($0)" } }
            }
        }
        return wire
    }

    private func displayState(_ members: [WireService]) -> String {
        if isRemoving { return "removing" }
        if status.failure != nil || record.blockers.lock != nil { return "paused" }
        if members.contains(where: { $0.state == "canary" }) { return "canary" }
        if status.update != nil { return status.stable == nil ? "starting" : "updating" }
        if members.contains(where: { $0.state == "paused" }) { return "paused" }
        if members.contains(where: { $0.state == "updating" }) { return "updating" }
        return members.allSatisfy { $0.state == "stopped" } ? "stopped" : "running"
    }

    /// Whether nothing is under way, or the update only waits for a user to promote canaries.
    private func isSettled(_ members: [WireService]) -> Bool {
        guard !isRemoving, status.failure == nil else { return false }
        guard status.update != nil else { return members.allSatisfy(\.isSettled) }
        let running = status.parts.filter { $0.phase == .running }
        return !running.isEmpty
            && running.allSatisfy { part in
                members.contains { $0.id == part.job.rawValue && $0.state == "canary" && $0.isSettled }
            }
    }

    /// What the stack waits for, or what is wrong; empty if it is healthy.
    private func displayMessage(_ members: [WireService], in state: ClusterState) -> String {
        guard !isRemoving else { return "" }
        if let message = record.lockMessage ?? status.failure { return message }
        if status.update != nil, isSettled(members) {
            return "The canaries are ready; run `godwit service promote \(status.name)` to go on."
        }
        var awaited = status.parts.filter { $0.phase == .running }
        if awaited.isEmpty, let next = status.parts.first(where: { $0.phase == .waiting }) {
            awaited = state.blockers(of: next, in: self)
        }
        guard let part = awaited.first else {
            return members.first { !$0.message.isEmpty }.map { "\($0.name): \($0.message)" } ?? ""
        }
        let detail = part.isStep ? state.job(part.job)?.message : members.first { $0.id == part.job.rawValue }?.message
        let subject = "Waits for \(part.isStep ? "step" : "service") '\(part.name)'."
        return [subject, detail ?? ""].filter { !$0.isEmpty }.joined(separator: " ")
    }
}
