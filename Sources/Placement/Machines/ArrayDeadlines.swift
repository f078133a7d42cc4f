package import ClusterModel
package import ClusterState
import Elasticity

/// Tells the owners of arrays when the machines that their deadlines count on do not come.
///
/// Tasks wait in the line, so machines come for them as for any job; nothing is started here.
struct ArrayDeadlines: Sendable {
    /// Arrays that one look rehearses, the earliest deadlines first.
    private static let limit = 4
    /// How often they are rehearsed while a machine is overdue.
    private static let period = Duration.seconds(10)

    private var nextLook = Timestamp.epoch
    /// Those that know that they are late.
    private var told: Set<JobID> = []

    /// The warnings that are due after the orders of a look; `arrays` are all that have not ended.
    mutating func warnings(for arrays: some Sequence<JobID>, _ demand: Demand, _ look: MachineLook) -> [Command] {
        let (state, fleet, now) = (look.stock.state, look.stock.fleet, look.stock.now)
        let failure = look.failures.min { $0.key < $1.key }?.value
        guard let cause = failure ?? (now >= nextLook ? Self.delay(in: look.stock) : nil) else { return [] }
        nextLook = now + Self.period
        told.formIntersection(arrays)
        let due = arrays.filter { !told.contains($0) }.compactMap(state.job).filter {
            $0.mayBeget && $0.deadlineOfTasks ?? now > now
        }.sorted { ($0.deadlineOfTasks ?? now, $0.id) < ($1.deadlineOfTasks ?? now, $1.id) }
        return due.prefix(Self.limit).compactMap { array in
            guard let deadline = array.deadlineOfTasks,
                let end = fleet.course(of: array.id, tasks: state.waitingTasks(of: array), demand, now: now.seconds)?
                    .end, end > deadline.seconds
            else { return nil }
            told.insert(array.id)
            let rest = end < 9e9 ? Timestamp(seconds: end) : nil
            let outlook = rest.map {
                "On the nodes that are there or on their way it ends at \($0.secondsText), \(($0 - deadline).text) late."
            }
            let sentence = "\(cause) \(outlook ?? "No node that is there or on its way can run its tasks.")"
            return .job(.note([Decision(time: now, job: array.id, kind: .deadlineAtRisk, sentence: sentence)]))
        }
    }

    private static func delay(in stock: Stock) -> String? {
        let now = stock.now.seconds
        return stock.records.indices.first {
            stock.records[$0].power == .booting && stock.fleet.readiness(of: $0, now: now) < now
        }.map { "Machine \(stock.records[$0].name) takes longer than expected." }
    }
}

extension ClusterState {
    fileprivate func waitingTasks(of array: JobRecord) -> Int {
        let born = jobs(in: .children(of: array.id)).count { $0.state == .queued && $0.assignment == nil }
        return born + (array.tasks?.unbornCount ?? 0)
    }
}

extension Placement {
    /// What the machines that would be started for an array do for its deadline, as a sentence.
    ///
    /// Nil when it is on time without them, when none would come, and when it is too large to rehearse.
    package static func machines(
        forArray submission: Submission,
        in state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> String? {
        var state = state
        guard !state.machines.classes.isEmpty, submission.specification.objective != nil,
            state.apply(.flow(.submitTogether(first: submission, others: []))).refusal == nil,
            let array = state.job(submission.id), array.mayBeget, let deadline = array.deadlineOfTasks
        else { return nil }
        var (stock, scheduler) = (Stock(state, now: now), Scheduler())
        let demand = scheduler.demand(on: stock, supposed: stock.supposedState(), suspects: suspects)
        func course() -> Fleet.Course? {
            stock.fleet.course(of: array.id, tasks: state.waitingTasks(of: array), demand, now: now.seconds)
        }
        guard let without = course(), without.end > deadline.seconds else { return nil }
        let orders = stock.fleet.look(at: demand, now: now.seconds).orders
        guard let with = course(), with.end < without.end else { return nil }
        let new = orders.filter { $0.action == .start || $0.action == .wake }.compactMap { order in
            with.lastUse[order.machine].map { (machine: order.machine, seconds: $0 - now.seconds) }
        }
        guard !new.isEmpty else { return nil }
        func lateness(_ end: Double) -> String { "\((Timestamp(seconds: min(end, 9e9)) - deadline).text) late" }
        let verdict = with.end <= deadline.seconds ? "On time" : "It is \(lateness(with.end)) even"
        let otherwise = without.end < .infinity ? lateness(without.end) : "no node can run it"
        return "\(verdict) with \(stock.offer(new)); without \(new.count == 1 ? "it" : "them") \(otherwise)."
    }
}

extension Stock {
    /// Such as "two more `large`, about 1.10 EUR", for machines that are paid for so long.
    func offer(_ machines: [(machine: Int, seconds: Double)]) -> String {
        let words = ["one", "two", "three", "four", "five", "six", "seven", "eight", "nine"]
        let byClass = Dictionary(grouping: machines) { fleet.machines[$0.machine].kind }
        return byClass.sorted { $0.key < $1.key }.map { kind, machines in
            let (settings, count) = (classes[kind], machines.count)
            let cost = settings.price * machines.reduce(0) { $0 + $1.seconds } / 3600
            return "\(count <= words.count ? words[count - 1] : "\(count)") more `\(settings.name)`"
                + (cost > 0 ? ", about \(settings.money(cost))" : "")
        }.joined(separator: " and ")
    }
}
