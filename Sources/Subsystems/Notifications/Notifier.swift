package import JobModel
package import ClusterState
import FoundationEssentials
import LinuxSystem
package import HTTPClient

/// Makes one attempt to deliver a webhook or a mail.
package struct Notifier: Sendable {
    /// The result of a delivery attempt; its message omits the URL's path, which may contain a token.
    package enum Outcome: Sendable, Equatable {
        case sent
        /// Another try may succeed.
        case failed(String)
        case refused(String)
    }

    /// The JSON body of a webhook.
    private struct Body: Encodable {
        var id, name, user, state, text: String
        var exitCode: Int32?
        var metDeadline: Bool?
        var submittedUnixSeconds, endedUnixSeconds: Double
        var warnings: [String]?
    }

    private static let timeLimit = Duration.seconds(20)

    private let rules: NotifyRules
    private let sendmail: String
    private let http: any HTTPClient

    /// `sendmail` is the path of a sendmail-compatible program; webhooks use libcurl unless `http` is given.
    package init(_ rules: NotifyRules, sendmail: String, http: (any HTTPClient)? = nil) {
        self.rules = rules
        self.sendmail = sendmail
        self.http = http ?? CurlClient(timeLimit: Self.timeLimit, responseLimitBytes: 1 << 20)
    }

    /// Whether administrators allow any notification.
    var isInUse: Bool { rules != NotifyRules() }

    /// Makes one delivery attempt, which takes at most 20 s.
    ///
    /// If `decrypted` is given, it replaces the `notify` settings in the job's record.
    package func deliver(
        _ notification: JobNotification,
        of job: JobRecord,
        to decrypted: JobSpecification.Notify? = nil
    ) async -> Outcome {
        guard let notify = decrypted ?? job.specification.notify else {
            return .refused("the job requests no notification")
        }
        // Check again: the job may have been submitted to a leader with other rules.
        if let refusal = rules.refusal(of: notify, by: notification.channel) { return .refused(refusal) }
        let key = "\(job.id).\(notification.end.rawValue)"
        return switch notification.channel {
        case .url: await sendWebhook(notify.url ?? "", about: job, key: key)
        case .mail: await mail(to: notify.mail ?? "", about: job, warning: notification.warning, key: key)
        }
    }

    private func headline(of job: JobRecord) -> String {
        "Job \(job.specification.name) \(job.state == .cancelled ? "was cancelled" : "has \(job.state.rawValue)")"
            + (job.result.fileWarnings.isEmpty || job.isInDoubt ? "" : " with a warning")
    }

    private func sendWebhook(_ url: String, about job: JobRecord, key: String) async -> Outcome {
        var body = Body(
            id: job.id.rawValue,
            name: job.specification.name,
            user: job.submitter.rawValue,
            state: job.state.rawValue,
            text: NotificationText.forChat("\(headline(of: job)). \(job.message)"),
            metDeadline: job.progress.metDeadline,
            submittedUnixSeconds: job.submitted.seconds,
            endedUnixSeconds: job.ended?.seconds ?? 0
        )
        if case .exited(let code) = job.lastExit { body.exitCode = code }
        if !job.warnings.isEmpty { body.warnings = job.warnings }
        do {
            let headers = ["Content-Type": "application/json", "Idempotency-Key": key]
            let text = String(decoding: try JSONEncoder().encode(body), as: UTF8.self)
            let status = try await http.send(HTTPRequest("POST", url, headers: headers, body: text)).status
            let message = "the server answered with status \(status)"
            return switch status {
            case 200..<300: .sent
            case 408, 429, 500...: .failed(message)
            default: .refused(message)
            }
        } catch {
            return .failed("\(error)")
        }
    }

    private func mail(to address: String, about job: JobRecord, warning: String?, key: String) async -> Outcome {
        let file = job.logFile
        let output = file.map { NotificationText.line($0) } ?? "`godwit job logs \(job.id)`"
        let subject = warning == nil ? headline(of: job) : "Job \(job.specification.name) needs attention"
        let end = job.ended.map { ", ended at \($0.secondsText)" } ?? ""
        let body = """
            \(NotificationText.line(warning ?? job.message))

            Submitted by \(job.submitter) at \(job.submitted.secondsText)\(end).
            See `godwit job explain \(job.id)` and \(output).
            """
        return await mail(to: address, subject: subject, key: key, body: body)
    }

    /// Makes one attempt to send a mail that is unrelated to a job, if the recipient's domain is allowed.
    package func mail(to address: String, subject: String, key: String, paragraphs: [String]) async -> Outcome {
        guard NotifyRules.isAddress(address), rules.refusal(of: .init(mail: address), by: .mail) == nil else {
            return .refused("`notify.mailDomains` does not allow the address")
        }
        let body = paragraphs.map(NotificationText.line).joined(separator: "\n\n")
        return await mail(to: address, subject: subject, key: key, body: body)
    }

    private func mail(to address: String, subject: String, key: String, body: String) async -> Outcome {
        let text = """
            To: \(address)
            Subject: \(subject)
            Message-ID: <\(key)@godwit.invalid>
            Auto-Submitted: auto-generated
            MIME-Version: 1.0
            Content-Type: text/plain; charset=utf-8
            Content-Transfer-Encoding: 8bit

            \(body)

            """
        do {
            let command = ProgramCommand(sendmail, ["-i", address])
            let result = try await ProcessRunner.run(command, input: Array(text.utf8), timeout: Self.timeLimit)
            return result.isSuccess
                ? .sent : .failed("\(sendmail) rejected the mail: \(result.errorMessage.prefix(200))")
        } catch {
            return .failed("\(error)")
        }
    }
}
