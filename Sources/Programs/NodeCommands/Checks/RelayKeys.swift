// RelayKeys.swift - the DKIM keys that would sign, for `posthouse check relay`.
//
// Takes     this machine's key files; from its node, if that runs, those of the cluster and peers.
// Never     asks the DNS: of several key files it takes the newest, as if its record fitted.

import API
import CLI
import CommandIO
import DKIM
import OpenSSL
import Primitives
import Settings

struct RelayKeys {
    private var chooser = DKIMKeyChooser()
    private var origins: [KeyName: String] = [:]
    /// Nil unless the mail is of a managed account.
    private var accountKeys: [KnownKey]?
    /// Why some keys may be missing.
    private(set) var gaps: [String]
    /// The sender's own return domain, if the node has seen its record.
    private(set) var returnDomain: String?

    /// - Parameter domain: that of the From field.
    init(_ settings: Settings, for domain: String, node: AdminClient?, account: RelayAccount?) {
        let files = KeyFiles(settings.dkim.keys)
        var known: [DomainDocument] = []
        self.gaps = files.faults
        do {
            for name in DKIMKeyChooser.domainAndParents(of: domain).map(String.init) + [
                settings.dkim.own
            ]
            where KeyName(domain: name, selector: "s") != nil {
                var query = DomainQuery()
                (query.domain, query.includesAdopted) = (name, true)
                known += try node?.domains(query) ?? []
            }
        } catch {
            self.gaps.append("the cluster's keys are left out: \(error.message)")
        }
        if node == nil, settings.isClustered {
            self.gaps.append("the cluster's keys are left out; run this as root on a running node")
        }
        let adopted = Set(known.flatMap(\.files).filter(\.isAdopted).compactMap(\.path))
        var keys: [DatedKey] = []
        for file in files.files where !adopted.contains(file.path) {
            guard let dated = file.content?.dated else { continue }
            keys.append(dated)
            self.origins[dated.key.name] = file.path
        }
        self.chooser = DKIMKeyChooser(keys + known.flatMap { self.keysOfPeers($0) })
        (self.chooser.own, self.chooser.checksRecords) = (settings.dkim.own, false)
        let stored = Dictionary(
            known.map { ($0.domain, Self.stored($0, checksDNS: settings.dkim.checksDNS)) }
        ) { first, _ in first }
        self.chooser.stored = { stored[String($0)] ?? [] }
        let owned = account.map { account in
            DKIMKeyChooser.domainAndParents(of: domain).compactMap { account.claim(of: $0) }
        }
        self.returnDomain =
            (owned ?? known.filter { ".\(domain)".hasSuffix(".\($0.domain)") })
            .flatMap(\.records).first { $0.purpose == "return_path" && $0.state == "active" }?.name
        self.accountKeys = account.map { account in
            account.claim(of: domain[...]).map { Self.stored($0, checksDNS: true).map(\.key) } ?? []
        }
    }

    func choose(for author: Author) -> KeyChoice {
        self.chooser.choose(for: author, accountKeys: self.accountKeys)
    }

    func origin(of key: KnownKey) -> String { self.origins[key.name] ?? "the cluster" }

    /// The node tells neither their kind nor their age, so they count as old RSA keys.
    private mutating func keysOfPeers(_ domain: DomainDocument) -> [DatedKey] {
        domain.files.filter { !$0.isAdopted && $0.path == nil }.compactMap { file in
            guard let name = KeyName(domain: domain.domain, selector: file.selector) else {
                return nil
            }
            self.origins[name] = "a file on \(file.peers.joined(separator: ", "))"
            let key = KnownKey(name, kind: .rsa, fingerprint: [])
            return DatedKey(key, time: WallTime(milliseconds: 0))
        }
    }

    private static func stored(_ domain: DomainDocument, checksDNS: Bool) -> [StoredKey] {
        domain.storedKeys.compactMap { record, key, _ in
            let state = DomainDocument.Record.State(rawValue: record.state)
            guard state == .active || state == .pending && !checksDNS else { return nil }
            return StoredKey(key, isConfirmed: true, hasFitted: true)
        }
    }
}
