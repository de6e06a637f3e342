// ContentAccess.swift - says whose subjects and content a caller gets, and audits subjects.
//
// Rule      `read_content` reaches the queue. What outlasts the queue needs `read_kept`.
// See       Docs/Internals/Access.md#permissions.

package import API
import Logging
import Networking
import Primitives
import Synchronization

/// Who has a row in the audit log for the current hour. The next hour forgets them all.
struct SubjectReaders {
    private static let period = Duration.seconds(3600)

    private var known: Set<[String]> = []
    private var end: Instant?

    /// Returns whether the reader needs a row.
    mutating func note(_ reader: [String], at now: Instant) -> Bool {
        if now >= self.end ?? now {
            self.known = []
            self.end = now + Self.period
        }
        return self.known.insert(reader).inserted
    }
}

extension Call {
    package var queuedSubjectAccess: SubjectAccess {
        get async {
            guard await self.has(.readContent) else { return .noMail }
            return self.hasTestKey ? .testMail : .allMail
        }
    }

    /// For the history and for kept content. Test mail leaves the queue at once, so its own keys
    /// read it there.
    package var subjectAccess: SubjectAccess {
        get async {
            if self.hasTestKey { return await self.queuedSubjectAccess }
            return await self.has(.readKept) ? .allMail : .noMail
        }
    }

    /// Call before giving out the content of a queued message. An administrator can read all queued
    /// mail in a backup anyway, and must be able to inspect a sender who hides spam this way.
    package func checkAccess(isNotKept: Bool) async throws(APIError) {
        guard isNotKept, await !self.has(.administer) else { return }
        throw APIError(
            .forbidden,
            "the sender has asked not to keep this message, so only the role admin can read it")
    }

    /// Call before an answer that has a subject, or that depends on subjects. Consoles and programs
    /// poll, so a caller gets one row an hour for each endpoint and account.
    package func auditSubjects(if areRead: Bool) async {
        guard areRead else { return }
        let reader = [await self.caller.name, self.account ?? "", self.endpoint.name]
        let now = SystemClock.bootTime()
        guard self.port.subjectReaders.withLock({ $0.note(reader, at: now) }) else { return }
        await self.audit("subjects read")
    }
}

extension APIError {
    package static func needsReadKept(_ what: String) -> Self {
        Self(.forbidden, "\(what) needs the permission read_kept, which the role support has")
    }
}
