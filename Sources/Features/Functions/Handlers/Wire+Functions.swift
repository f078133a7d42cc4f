import ClusterState
import Control
import ControlMessages
import FunctionMessages
import JobModel
import Jobs
import Peers
import SwiftProtobuf
import TLS
import Transport

extension JobRecord {
    /// Describes a function for a reply.
    ///
    /// Only its owner and administrators get the counts, the trigger and other details.
    func wireFunction(for call: RPCCall, report: TriggerReport?, in cluster: ClusterState) -> WireFunction {
        var wire = WireFunction()
        guard let settings = specification.function, let status = function else { return wire }
        wire.id = id.rawValue
        wire.name = specification.name
        wire.user = submitter.rawValue
        wire.title = settings.title
        wire.description_p = settings.description
        wire.input = settings.input.rawValue
        wire.parameters = settings.parameters.map(\.wire)
        wire.samples = specification.files.samples.map(\.target)
        wire.isWarm = specification.isWarm
        wire.runOn = (settings.runOn ?? []).map(\.rawValue)
        wire.mayCall = call.mayCall(self, in: cluster)
        wire.mayManage = call.manages(self)
        wire.state = state.isFinal || request != nil ? "removing" : isOnHold ? "paused" : "active"
        guard wire.mayManage else { return wire }
        if wire.state == "active", cluster.isStalled(self) { wire.state = "stalled" }
        wire.message = lockMessage ?? cluster.problem(of: self, report)?.message ?? ""
        wire.warning = result.outputWarning ?? ""
        wire.version = UInt32(clamping: status.version)
        wire.atOnce = UInt32(clamping: settings.atOnce)
        wire.service = settings.service ?? ""
        wire.callers = settings.callers
        wire.output = specification.files.output?.destination.description ?? ""
        let running = cluster.jobs(in: .children(of: id)).count(where: \.state.mayHaveContainer)
        let waiting = cluster.count(of: .children(of: id)) - running + cluster.count(of: .dueCalls(of: id))
        wire.counts = .with {
            $0.running = UInt32(running)
            $0.waiting = UInt32(waiting)
            $0.completed = UInt64(status.completed)
            $0.failed = UInt32(cluster.jobs(in: .endedCalls(of: id)).count { $0.call?.phase == .failed })
        }
        guard let trigger = specification.files.trigger else { return wire }
        wire.trigger.source = trigger.source.description
        wire.trigger.isQueue = trigger.queue != nil
        wire.trigger.remembered = UInt64(cluster.handledObjects(of: id).count)
        guard let report else { return wire }
        wire.trigger.lastListingUnixSeconds = report.lastListing?.seconds ?? 0
        wire.trigger.lastEventUnixSeconds = report.lastEvent?.seconds ?? 0
        wire.trigger.error = report.listingError ?? ""
        wire.trigger.backlog = UInt64(clamping: report.backlog)
        wire.trigger.unfinished = UInt64(clamping: report.summary.unfinishedCount)
        wire.trigger.skipped = UInt64(clamping: report.summary.skipped.unusableCount)
        return wire
    }

    /// Describes a call for a reply.
    ///
    /// The decrypted specification supplies the file names and the parameters' values.
    func wireCall(for call: RPCCall, decrypted: JobSpecification?) -> WireFunctionCall {
        var wire = WireFunctionCall()
        wire.id = id.rawValue
        wire.name = specification.name
        wire.function = parent?.rawValue ?? ""
        wire.caller = caller?.rawValue ?? ""
        wire.state = state.isFinal ? state.rawValue : state.mayHaveContainer ? "running" : "queued"
        wire.inputs = (decrypted?.files.call?.inputs ?? []).prefix(10).map(\.name)
        if let decrypted, !hasRedactedEnvironment {
            for variable in decrypted.parameterValues { wire.parameters[variable.name] = variable.value }
        }
        wire.inputCount = UInt32(clamping: specification.files.call?.inputs.count ?? 0)
        wire.attempts = UInt32(clamping: incarnation.rawValue)
        wire.arrivedUnixSeconds = submitted.seconds
        wire.startedUnixSeconds = firstStarted?.seconds ?? 0
        wire.endedUnixSeconds = ended?.seconds ?? 0
        wire.deadlineUnixSeconds = deadline?.seconds ?? 0
        if specification.mayRunRemotely { wire.place = callPlace?.rawValue ?? "" }
        if state == .completed, caller != nil, let ended {
            wire.resultsExpireUnixSeconds = (ended + KeptOutputs.resultRetention).seconds
        }
        // Like a result, the message may quote the caller's files, so auditors and other users do not get it.
        let seesResult = call.manages(self) || call.isParty(to: self)
        let published: String? = state == .failed && seesResult ? self.call?.failureMessage : nil
        wire.failureMessage = published ?? ""
        guard call.manages(self) else {
            wire.message = published ?? messageForCaller
            return wire
        }
        wire.warning = result.outputWarning ?? ""
        wire.message = published.map { "\($0) (\(message))" } ?? message
        wire.node = node?.rawValue ?? ""
        wire.output = specification.files.output?.destination.appending(decrypted?.resultFolder ?? "").description ?? ""
        return wire
    }

    /// A generic message for the caller, because the job's message may reveal the owner's paths, images and secrets.
    private var messageForCaller: String {
        if state == .queued {
            if attempts.retriesUsed > 0 { return "An attempt has failed, and it is tried again." }
            if isWaitingForOtherCalls { return "It waits for other calls of this function to end." }
            return "It waits for the cluster to start it. The function's owner, \(submitter), can see why."
        }
        guard state == .failed else {
            return state == .cancelled ? "It was cancelled by its owner or an administrator." : ""
        }
        let cause = if case .exited(let code) = lastExit, code != 0 { " with exit code \(code)" } else { "" }
        return "It failed\(cause). The function's owner, \(submitter), can read its log."
    }
}

extension FunctionParameter {
    fileprivate var wire: WireFunction.Parameter {
        .with {
            $0.name = name
            $0.type = kind.rawValue
            $0.description_p = description
            $0.choices = choices
            if let defaultValue { $0.defaultValue = defaultValue }
            if let minimum { $0.minimum = minimum }
            if let maximum { $0.maximum = maximum }
        }
    }
}
