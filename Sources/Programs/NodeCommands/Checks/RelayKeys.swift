// RelayKeys.swift - the DKIM keys that would sign, for `posthouse check relay`.
//
// Takes     this machine's key files; from its node, if that runs, the keys of the cluster.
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
    /// Nil unless the mail is signed with an account's keys.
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
        let counting = files.files(inUseBy: known)
        for file in counting {
            if let name = file.content?.dated.key.name { self.origins[name] = file.path }
        }
        let fileKeys = Set(self.origins.keys)
        self.chooser.own = settings.dkim.own
        self.chooser.checksRecords = false
        self.chooser.use(known, files: counting) { record, key in
            let state = DomainDocument.Record.State(rawValue: record.state)
            let needsNoRecord = !settings.dkim.checksDNS || fileKeys.contains(key.name)
            guard state == .active || state == .pending && needsNoRecord else { return nil }
            return StoredKey(key, isConfirmed: true, hasFitted: true)
        }
        let owned = account.map { account in
            DKIMKeyChooser.domainAndParents(of: domain).compactMap { account.claim(of: $0) }
        }
        self.returnDomain =
            (owned ?? known.filter { ".\(domain)".hasSuffix(".\($0.domain)") })
            .flatMap(\.records).first { $0.purpose == "return_path" && $0.state == "active" }?.name
        self.accountKeys = account.map { account in
            let keys = account.claim(of: domain[...])?.storedKeys ?? []
            return keys.filter { $0.record.state == "active" }.map(\.key)
        }
    }

    func choose(for author: Author) -> KeyChoice {
        self.chooser.choose(for: author, accountKeys: self.accountKeys)
    }

    func origin(of key: KnownKey) -> String { self.origins[key.name] ?? "the cluster" }
}
