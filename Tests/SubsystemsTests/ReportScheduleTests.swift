import JobModel
import Testing

@testable import Services

struct ReportScheduleTests {
    private let job = JobID(rawValue: "shopaaaaaaaa")

    @Test func `A busy node reports often and once more, and an idle one rarely or never`() {
        var schedule = ReportSchedule()
        func isSent(_ report: ServiceReport) -> Bool {
            guard schedule.isDue(report) else { return false }
            schedule.record(report, isDelivered: true)
            return true
        }
        var idle = ServiceReport()
        (idle.period, idle.proxy) = (.seconds(1), [job: ProxyTraffic()])
        var (waiting, draining) = (idle, idle)
        waiting.proxy?[job]?.waiting = 1
        draining.proxy?[job]?.servers[job, default: ProxyTraffic.Server()].isEnabled = false
        #expect([idle, waiting, draining, idle, idle].map(isSent) == [false, true, true, true, false])
        #expect(schedule.delay(after: draining, hasInstances: false) == ReportSchedule.busyPeriod)
        #expect(schedule.delay(after: idle, hasInstances: false) == nil)
        idle.usage[job] = InstanceUsage()
        #expect(Array(repeating: idle, count: 5).map(isSent) == [false, false, false, true, false])
    }
}
