import JobModel
import ClusterState
import ControlMessages
import Replication
import SwiftProtobuf
import Transport

// `job trigger`.
extension ControlService {
    func trigger(_ request: WireJobTriggerRequest, _ call: RPCCall) async throws -> WireJobTriggerReply {
        let schedule = try await ownJob(request.job, call)
        let acceptance = try await propose(.flow(.trigger(job: schedule.id, by: user(call), time: now())))
        // A request that was repeated after a change of leader has started the newest run.
        let newest = try await replica.job(schedule.id)?.flow?.turns?.last ?? 0
        let run = try await replica.resolve((acceptance.submitted ?? schedule.id.child(newest)).rawValue)
        return .with { ($0.id, $0.name, $0.message) = (run.id.rawValue, run.specification.name, run.message) }
    }
}
