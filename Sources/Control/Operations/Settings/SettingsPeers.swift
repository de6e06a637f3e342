// SettingsPeers.swift - what nodes ask each other about a change of the settings, and the answers.
//
// Format    each answer is a `ConfigChangeDocument.Node`, as JSON.
// See       Docs/Internals/Secrets.md#versions.

import API
import Cluster
import Networking
import Primitives
import QueueModel
import Settings
import SettingsFiles

typealias NodeVerdict = ConfigChangeDocument.Node

extension PeerTopic {
    /// Takes a `SettingsBundle`.
    static let checkSettings = PeerTopic("settings.check")
    /// Takes a version's number. The answer comes when the node has tried that version.
    static let awaitSettings = PeerTopic("settings.await")
}

extension NodeVerdict {
    enum Kind: String { case accepts, applied, refuses, unreached }

    /// Items of each list in an answer.
    private static let itemsMax = 100

    init(_ kind: Kind, faults: [String] = []) {
        self.init()
        (self.verdict, self.faults) = (kind.rawValue, faults)
    }

    var kind: Kind? { Kind(rawValue: self.verdict) }

    fileprivate init(encoded: [UInt8]) {
        do {
            self.init(reading: try JSON.parse(encoded))
        } catch {
            self.init(.unreached, faults: ["its answer cannot be read: \(error.what)"])
        }
    }

    fileprivate var encoded: [UInt8] {
        var short = self
        for list in [\Self.faults, \.overrides, \.differing] {
            let rest = self[keyPath: list].count - Self.itemsMax
            guard rest > 0 else { continue }
            short[keyPath: list] = self[keyPath: list].dropLast(rest) + ["and \(rest) more"]
        }
        return short.json.bytes
    }
}

extension NodeAccess {
    /// How long a node may take to answer.
    static let verdictTimeout = Duration.seconds(10)

    /// One for each member, in the order of their names.
    func verdicts(on topic: PeerTopic, _ bytes: [UInt8]) async -> [NodeVerdict] {
        let isSecret = topic == .checkSettings
        return await self.askMembers(topic, bytes, timeout: Self.verdictTimeout, isSecret: isSecret)
            .map {
                name, answer in
                var verdict =
                    switch answer {
                    case .success(let bytes): NodeVerdict(encoded: bytes)
                    case .failure(.timedOut):
                        NodeVerdict(.unreached, faults: ["it has not answered"])
                    case .failure(.tooLarge): NodeVerdict(.unreached, faults: ["too much to send"])
                    case .failure(.unreachable), .failure(.notServed): NodeVerdict(.unreached)
                    }
                verdict.name = name
                return verdict
            }
    }
}

extension SettingsReloader {
    nonisolated func servePeers() {
        let answers: [(PeerTopic, @Sendable ([UInt8]) async throws -> NodeVerdict)] = [
            (.checkSettings, { await self.verdict(on: try SettingsBundle(encoded: $0)) }),
            (
                .awaitSettings,
                { bytes in
                    var reader = ByteReader(bytes)
                    return await self.verdict(after: try reader.varint())
                }
            ),
        ]
        for (topic, answer) in answers {
            self.node.serve(topic) { request in
                guard await self.node.isFromMember(request)
                else {
                    return NodeVerdict(.unreached, faults: ["it does not know the asking node"])
                        .encoded
                }
                do {
                    return try await answer(request.bytes).encoded
                } catch {
                    let fault = "its release cannot read the request (\(error)); upgrade the node"
                    return NodeVerdict(.refuses, faults: [fault]).encoded
                }
            }
        }
    }

    private func verdict(on bundle: SettingsBundle) async -> NodeVerdict {
        switch await self.check(bundle) {
        case nil: return NodeVerdict(.unreached, faults: ["it is starting or stopping"])
        case .failure(let refusal)?: return NodeVerdict(.refuses, faults: refusal.faults)
        case .success(let combined)?:
            var verdict = NodeVerdict(.accepts)
            verdict.restart = combined.settings.keysNeedingRestart(since: self.started)
            verdict.overrides = combined.overrides.map { StoredNames.stored($0.text) }
            verdict.opensRelaying =
                SettingsDifference(relayingFrom: self.current.settings, to: combined.settings)
                .opensRelaying
            return verdict
        }
    }

    private func verdict(after number: UInt64) async -> NodeVerdict {
        let hasTried = await Periodic.poll(
            every: .milliseconds(5), atMost: NodeAccess.verdictTimeout / 2
        ) {
            self.status.tried?.number ?? 0 >= number && !self.status.awaitsKey
        }
        guard hasTried else {
            return NodeVerdict(.unreached, faults: ["it is behind, or lacks the seal key"])
        }
        // The turn that has tried it must end first.
        await self.follow()
        let standing = self.status
        let ignored = standing.ignoresCluster ? ["it runs without the cluster's settings"] : []
        var verdict = NodeVerdict(
            standing.isOutdated ? .refuses : .applied,
            faults: ignored + (standing.refusal?.faults ?? []))
        verdict.restart = standing.restart
        verdict.overrides = standing.overrides.map { StoredNames.stored($0) }
        return verdict
    }
}
