import ClusterState
import CourseRules
import JobModel
import Testing

@testable import PlacementTests

/// A lesson lasts from second 1000 to 2000, and a machine has the memory for two seats.
struct LessonTests {
    private func cloud(students: Int, seats: Int? = nil, quota: Quota = Quota(), vcpus: Double? = nil) -> Cloud {
        var cloud = Cloud(vcpus: vcpus, features: .courses)
        cloud.set()
        let name = AccountID(rawValue: "cloud")
        var account = ShareAccount(name: name, quota: quota, members: (1...students).map { UserID(rawValue: "s\($0)") })
        account.teachers = [Bench.user]
        var seat = JobSpecification(name: "seat", kind: .batch, image: .rootFolder(path: "/r"))
        seat.service = ServiceSettings()
        seat.service?.workspace = WorkspaceSettings(name: "seat", template: "lab")
        seat.resources.memory = .gibibytes(3)
        seat.scheduling.account = name
        var course = Course(account: name)
        course.seat = seat
        course.lessons = [Course.Lesson(start: Bench.at(1000), end: Bench.at(2000), seats: seats)]
        cloud.bench.apply(.share(.setAccountShare(account, by: Bench.user, time: cloud.time)))
        cloud.bench.apply(Command(CourseCommand.setCourse(course, by: Bench.user, time: cloud.time)))
        return cloud
    }

    @Test func `Machines are ready before the lesson, stay although idle, and go after it`() throws {
        var cloud = cloud(students: 3)
        cloud.run(600, "")
        cloud.run(150, "a-1 on, a-2 on")
        try cloud.elect()
        cloud.run(1240, "a-1 on, a-2 on")
        #expect(cloud.count("lesson-of-cloud") == 1)
        cloud.run(200, "")
    }

    @Test func `Free capacity is used first`() {
        var cloud = cloud(students: 3, vcpus: 4)
        cloud.run(750, "a-1 on")
    }

    @Test func `A teacher gets no more seats than the course has members`() {
        var cloud = cloud(students: 2, seats: 500)
        cloud.run(750, "a-1 on")
    }

    @Test func `The account's quota limits the machines`() {
        var cloud = cloud(students: 6, quota: Quota(jobs: 2))
        cloud.run(750, "a-1 on")
    }
}
