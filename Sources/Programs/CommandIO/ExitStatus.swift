// ExitStatus.swift - how commands end, for scripts.

import Glibc

/// Exit codes of all commands; those above 63 as in sysexits.h.
package enum ExitStatus: Int32, Sendable, CaseIterable {
    case ok = 0
    case degraded = 10
    /// No quorum or no leader.
    case noQuorum = 11
    case usage = 64
    case badData = 65
    case noSuchThing = 66
    case noNodeReachable = 69
    case internalFault = 70
    case inputOutput = 74
    case tryAgain = 75
    case notPermitted = 77
    case configuration = 78

    /// Whether a retry may help, as after a change of leader or while a node stops.
    package var isTransient: Bool { [.noQuorum, .noNodeReachable, .tryAgain].contains(self) }

    /// For the reference.
    package var meaning: String {
        switch self {
        case .ok: "Success."
        case .degraded: "The cluster works but needs attention, or the job was done only in part."
        case .noQuorum: "The cluster has no leader, or most of its voters cannot be reached."
        case .usage: "The command line is wrong."
        case .badData: "An address, a file or other input is wrong, or a check found an error."
        case .noSuchThing: "The message, node, user or file does not exist."
        case .noNodeReachable: "No node could be reached, or its release lacks the command."
        case .internalFault: "An internal error or a storage error occurred."
        case .inputOutput: "A file could not be read or written, or a port could not be opened."
        case .tryAgain: "A temporary failure occurred. Try again later."
        case .notPermitted: "The API key, token or user does not have the required permission."
        case .configuration: "The settings are invalid."
        }
    }
}

/// Why a command does not do what it was asked for; told on stderr as `posthouse: message`.
package struct CommandFailure: Error, Equatable {
    package var status: ExitStatus
    /// Empty if the command has already reported the failure.
    package var message: String
    /// The node may be starting or slow, so a retry may succeed soon.
    package var isBrief: Bool

    package init(_ status: ExitStatus, _ message: String = "", isBrief: Bool = false) {
        self.status = status
        self.message = message
        self.isBrief = isBrief
    }
}

extension CommandFailure {
    /// A system call has failed.
    package static func system(_ what: @autoclosure () -> String, _ code: Int32 = errno) -> Self {
        let status: ExitStatus =
            switch code {
            case ENOENT: .noSuchThing
            case EACCES, EPERM: .notPermitted
            case _: .inputOutput
            }
        return Self(status, "\(what()): \(String(cString: strerror(code)))")
    }
}
