import ControlMessages
package import Methods
import TLS

// The handlers decide who is a teacher or a student, because those are not roles.

extension Method<WireCourseListRequest, WireCourseListReply> {
    /// The courses that the caller teaches, attends or may audit.
    package static let courseList = Self(
        .courseList,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireCourseSetRequest, WireCourseSetReply> {
    /// Stores or deletes the exercises and lessons of a course.
    package static let courseSet = Self(
        .courseSet,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireCourseProgressRequest, WireCourseProgressReply> {
    /// The steps that students have done, and the work that they have left running.
    package static let courseProgress = Self(
        .courseProgress,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireCourseSeatsRequest, WireCourseSeatsReply> {
    /// The present and past sessions of the workspaces in a course.
    package static let courseSeats = Self(
        .courseSeats,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireCourseStopRequest, WireCourseStopReply> {
    /// Stops work in the account of a course.
    package static let courseStop = Self(
        .courseStop,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource,
        timeout: { _ in .seconds(120) }
    )
}
