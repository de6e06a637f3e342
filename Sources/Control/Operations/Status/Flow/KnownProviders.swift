// KnownProviders.swift - remembers over a restart which domains have accepted mail.
//
// A closed port 25 often comes with a restart, for example after a move to another network. The
// first message then cannot connect, and the node has seen no delivery since its start. Without a
// domain that used to work, the node could not tell that outage from a dead recipient domain.
//
// Threads   any.
// See       OutageRules, which probes these domains; Docs/Internals/Formats.md (`providers`).

import MailQueue
import NodeAPI
import Primitives
import Synchronization

package final class KnownProviders: Sendable {
    private static let format: UInt8 = 1
    private static let domainsMax = 32
    /// The age that is given to a delivery before the start. It exceeds the age of any message.
    private static let longAgo = Duration.seconds(10 * 365 * 86_400)

    private struct State {
        /// The best targets for a probe come first.
        var domains: [String] = []
        var hasNews = false
    }

    private let state = Mutex(State())

    /// Remembers the survey's domains, and returns them followed by those that were known before.
    func completing(_ controls: [FlowSurvey.Control]) -> [FlowSurvey.Control] {
        self.state.withLock { state in
            let current = Set(controls.map(\.destination))
            let older = state.domains.filter { !current.contains($0) }.map {
                FlowSurvey.Control(destination: $0, sinceDelivery: Self.longAgo)
            }
            if !current.isSubset(of: state.domains) { state.hasNews = true }
            let domains = (controls + older).map(\.destination).withoutDuplicates
            state.domains = Array(domains.prefix(Self.domainsMax))
            return controls + older
        }
    }

    /// Returns the bytes for `restore` in the next process, or nil if there is nothing to save.
    ///
    /// - Parameter onlyNews: also returns nil if no domain has been added since the last call.
    package func save(onlyNews: Bool) -> [UInt8]? {
        self.state.withLock { state in
            defer { state.hasNews = false }
            guard !state.domains.isEmpty, state.hasNews || !onlyNews else { return nil }
            return [Self.format] + Array((state.domains.joined(separator: "\n") + "\n\n").utf8)
        }
    }

    /// Ignores another format, and a list that a crash has cut short.
    package func restore(_ bytes: [UInt8]) {
        let text = bytes.dropFirst().utf8Text
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false).dropLast()
        guard bytes.first == Self.format, let end = lines.firstIndex(of: "") else { return }
        let domains = lines[..<end].prefix(Self.domainsMax).map { String($0) }
        self.state.withLock { $0.domains = domains }
    }
}
