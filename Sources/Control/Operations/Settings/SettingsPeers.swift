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
    /// Takes a `SettingsBundle`, as a version stores it.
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
    func verdicts(
        on topic: PeerTopic, _ bytes: [UInt8], timeout: Duration = NodeAccess.verdictTimeout
    ) async -> [NodeVerdict] {
        let isSecret = topic == .checkSettings
        return await self.askMembers(topic, bytes, timeout: timeout, isSecret: isSecret)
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
    /// The check of a candidate may take one second longer for each page, up to this number.
    private static let extraSecondsMax = 50

    /// Asks all nodes about a candidate.
    ///
    /// If no node answers in time, this node decides without a limit, so that settings are never
    /// kept from the cluster by their size.
    func verdicts(on staged: SettingsPages.Staged) async -> [NodeVerdict] {
        let encoded = staged.bundle.encoded
        let extra = min(staged.digests.count, Self.extraSecondsMax)
        var verdicts = await self.node.verdicts(
            on: .checkSettings, encoded, timeout: NodeAccess.verdictTimeout + .seconds(extra))
        let name = self.started.node.name
        guard verdicts.allSatisfy({ $0.kind == .unreached }),
            let index = verdicts.firstIndex(where: { $0.name == name }),
            // This node can decode what it has encoded.
            let own = try? await self.verdict(on: encoded)
        else { return verdicts }
        verdicts[index] = own
        verdicts[index].name = name
        return verdicts
    }

    nonisolated func servePeers() {
        let answers: [(PeerTopic, @Sendable ([UInt8]) async throws -> NodeVerdict)] = [
            (.checkSettings, { try await self.verdict(on: $0) }),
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

    private func verdict(on encoded: [UInt8]) async throws(CodecError) -> NodeVerdict {
        var bundle = try SettingsBundle(encoded: encoded)
        bundle.isUpgraded = self.current.settings.isUpgraded
        if let paged = try PagedParts(takenFrom: &bundle) {
            // The verdict names the causes.
            guard let parts = try? self.pages.parts(paged) else {
                return NodeVerdict(.unreached, faults: ["it is behind, or lacks the seal key"])
            }
            bundle.parts = parts
        }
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
