// KeyCheck.swift - what is wrong with DKIM keys and their DNS records.

import API
import CLI
import DKIM
import OpenSSL
import Primitives
import Settings

struct KeyCheck {
    private(set) var findings: [Finding] = []
    /// The domains that have an RSA key whose record fits.
    private(set) var signingDomains: Set<String> = []
    private var chooser = DKIMKeyChooser()

    /// - Parameters:
    ///   - domain: check only its keys and those of its parents.
    ///   - known: what a node says of these domains, and possibly of others.
    ///   - isNode: this process is the relay, whose threads must keep their user.
    init(
        _ settings: Settings, for domain: String?, known: [DomainDocument], _ dns: DNSClient,
        isNode: Bool = false
    ) {
        let all = KeyFiles(settings.dkim.keys)
        let domainAndParents = domain.map {
            DKIMKeyChooser.domainAndParents(of: $0).map(String.init)
        }
        let counting = all.files(inUseBy: known)
        let files = counting.filter { domainAndParents?.contains($0.name?.domain ?? "") != false }
        let user = isNode ? nil : RelayUser(settings)
        let unread = user?.faults(of: files, settings.dkim.keys) ?? []
        self.chooser.checksRecords = settings.dkim.checksDNS
        self.findings = (all.listingFaults + unread).map { Finding(.error, "dkim", $0) }
        let withRSA = Set(all.keys.filter { $0.key.kind == .rsa }.map(\.key.name.domain))
        let stored = Set(known.flatMap(\.storedKeys).map(\.key))
        for file in files {
            if let fault = file.fault { self.findings.append(Finding(.error, "dkim", fault)) }
            self.findings += file.warnings.map { Finding(.warning, "dkim", $0) }
            guard let (secret, dated) = file.content else { continue }
            if !stored.contains(dated.key) {
                self.findings.append(self.check(dated.key, secret.publicKey, dns))
            }
            guard !withRSA.contains(dated.key.name.domain) else { continue }
            self.findings.append(
                Finding(.warning, "dkim", "\(dated.key.name) signs only beside an RSA key"))
        }
        self.check(known.filter { domainAndParents?.contains($0.domain) != false }, dns)
        self.chooser.use(known, files: counting) { record, key in
            let state = DomainDocument.Record.State(rawValue: record.state)
            guard state != .next else { return nil }
            return StoredKey(key, isConfirmed: record.isVouched, hasFitted: state == .active)
        }
        for domain in self.signingDomains.sorted() where unread.isEmpty {
            let choice = self.chooser.choose(for: Author(domain: domain))
            self.findings.append(Finding(.ok, "dkim", "\(domain): signed with \(choice.text)"))
        }
    }

    /// The keys that the cluster keeps.
    private mutating func check(_ domains: [DomainDocument], _ dns: DNSClient) {
        for domain in domains {
            for (record, key, own) in domain.storedKeys {
                let name = key.name
                let state = DomainDocument.Record.State(rawValue: record.state)
                var finding = self.check(key, own, dns)
                if state == .lost {
                    finding = Finding(.error, "dkim", "\(name): \(record.meaning(name.domain))")
                } else if state == .next, finding.level == .error {
                    let text = "\(finding.text); the old key signs meanwhile"
                    finding = Finding(.warning, "dkim", text, publish: finding.publish)
                }
                self.findings.append(finding)
            }
        }
    }

    private mutating func check(_ key: KnownKey, _ own: PublicKey, _ dns: DNSClient) -> Finding {
        let record: KeyRecord
        do {
            record = KeyRecord(try dns.texts(key.name.recordName), for: key)
        } catch {
            return Finding("dkim", of: "\(key.name)", error)
        }
        self.chooser.learn(record, of: key, at: .zero)
        if case .fits = record, key.kind == .rsa { self.signingDomains.insert(key.name.domain) }
        let (level, text): (Finding.Level, String) =
            switch record {
            case .fits(false): (.ok, "the record fits (\(key.kind.name), \(own.bits) bits)")
            case .fits(true): (.error, "the record is in test mode (t=y): mail counts as unsigned")
            case .missing: (.error, "there is no record")
            case .differs(let why): (.error, why)
            }
        return Finding(
            level, "dkim", "\(key.name): \(text)",
            publish: level == .ok ? nil : KeyRecord.zoneLine(key.name, own))
    }

    /// For `check config`; asks no DNS server.
    static func warnings(_ settings: Settings, isNode: Bool) -> [SettingsFault] {
        let (all, own) = (KeyFiles(settings.dkim.keys), settings.dkim.own)
        let user = isNode ? nil : RelayUser(settings)
        let unread = user?.faults(of: all.files, settings.dkim.keys) ?? []
        var warnings = (all.faults + unread + all.files.flatMap(\.warnings)).map {
            SettingsFault(what: $0, remedy: "see Docs/Guides/Files.md#dkim-keys")
        }
        if !own.isEmpty, !all.keys.contains(where: { $0.key.name.domain == own }) {
            warnings.append(
                SettingsFault(
                    what: "this node has no key for dkim.own",
                    remedy: "unless the cluster has one, run posthouse dkim new \(own)"))
        }
        return warnings
    }
}

extension DomainDocument {
    /// The DKIM keys that the records describe.
    var storedKeys: [(record: Record, key: KnownKey, publicKey: PublicKey)] {
        self.records.compactMap { record in
            guard let name = KeyName(domain: self.domain, selector: record.selector),
                let own = KeyRecord.key(in: record.value)
            else { return nil }
            return (record, KnownKey(name, kind: own.kind, fingerprint: own.fingerprint), own)
        }
    }
}

extension KeyFiles {
    /// Leaves out the files whose keys the node reports as adopted or removed.
    func files(inUseBy domains: [DomainDocument]) -> [KeyFile] {
        let unused = Set(domains.flatMap(\.files).filter { !$0.isInUse }.compactMap(\.path))
        return self.files.filter { !unused.contains($0.path) }
    }
}

extension DKIMKeyChooser {
    /// Uses the cluster's keys, and those of this machine's files that no node has stored yet.
    ///
    /// - Parameter describe: returns nil for a key of the cluster that cannot sign.
    mutating func use(
        _ domains: [DomainDocument], files: [KeyFile],
        describe: (DomainDocument.Record, KnownKey) -> StoredKey?
    ) {
        var keys: [String: [StoredKey]] = [:]
        let stored = Set(domains.flatMap(\.storedKeys).map(\.key))
        for dated in DatedKey.newestFirst(files.compactMap { $0.content?.dated })
        where !stored.contains(dated.key) {
            keys[dated.key.name.domain, default: []].append(StoredKey(fileOf: dated.key))
        }
        for domain in domains {
            for (record, known, _) in domain.storedKeys {
                guard var key = describe(record, known) else { continue }
                key.isFromFile = domain.files.contains {
                    $0.isInUse && $0.selector == record.selector
                }
                keys[domain.domain, default: []].append(key)
            }
        }
        self.stored = { [keys] in keys[String($0)] ?? [] }
    }
}
