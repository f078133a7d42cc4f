import JobModel
import ClusterState
import Testing

struct MachineTableTests {
    @Test func changedMachinesAreFoundAtAnyPosition() {
        var cloud = Cloud()
        for name in ["a", "b"] { cloud.set(name) }
        cloud.scale(.start, "b", count: 2)
        var tables = [cloud.state.machines]
        for step in 0..<20 {
            if step < 3 { cloud.submit() }
            cloud.run(20)
            tables.append(cloud.state.machines)
        }
        #expect(Set(tables.map(\.all.count)).count > 1)
        for old in tables {
            for new in tables {
                let names = Set((old.all + new.all).map(\.name)).sorted()
                #expect(new.changed(since: old) == names.filter { old[$0] != new[$0] })
            }
        }
    }
}
