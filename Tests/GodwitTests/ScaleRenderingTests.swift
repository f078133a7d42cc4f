import Reports
import ControlMessages
import Testing

@testable import godwit

/// `godwit scale`.
struct ScaleRenderingTests {
    @Test func `Classes, machines, plan and history read as recorded`() throws {
        var large = WireMachineClass()
        (large.name, large.provider, large.via, large.site) = ("large", "aws", ["gate"], "cloud")
        (large.vcpus, large.memoryBytes, large.maximum, large.options) = (16, 0x1p35, 20, ["type": "c7i.4xlarge"])
        (large.bootSeconds, large.timedBootSeconds, large.bootLimitSeconds) = (120, 84, 600)
        (large.price, large.currency, large.dayBudget, large.spentToday, large.spentThisMonth) = (
            0.81, "EUR", 100, 82, 410
        )
        var (machine, event, reply) = (WireMachine(), WireScaleEvent(), WireScaleReply())
        (machine.name, machine.className, machine.power, machine.jobCount) = ("large-1", "large", "on", 3)
        (machine.sinceUnixSeconds, machine.reason) = (noon, "The provider says \u{1B}[2J.")
        (event.timeUnixSeconds, event.sentence) = (noon, "Start large-1 (0.81 EUR an hour): large has a minimum of 1.")
        (reply.classes, reply.machines, reply.events) = ([large], [machine], [event])
        reply.problems = ["Class large has spent most of its 100.00 EUR for the day."]
        let style = Presentation.reader(width: 120)
        let parts = [
            style.scaleStatus(reply), style.machineClass("large", reply), style.scalePlan(reply),
            style.scaleHistory(reply),
        ]
        let text = parts.map { $0.joined(separator: "\n") + "\n" }.joined(separator: "---\n")
        #expect(!text.contains("\u{1B}"))
        try expectGolden(text, "scale.txt")
    }
}
