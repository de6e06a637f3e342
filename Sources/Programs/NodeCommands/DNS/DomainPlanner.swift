// DomainPlanner.swift - gives the DNS plan of one domain its inputs, and makes its document.
//
// Takes     the settings, the nodes, and the domain's keys in the cluster and in files.
// Never     names a node, or an address that the mail does not use, in the plan of an account.
// See       DNSPlanning/DNSPlan.swift, which decides.

import API
import DKIM
import DNSPlanning
import OpenSSL
import Settings

struct DomainPlanner: Sendable {
    let message: ImaginaryMessage
    private let account: String?
    private var mail: DNSPlan.Mail
    private let nodes: SendingNodes
    private let incoming: IncomingPlanner
    private let showsCluster: Bool
    /// An account asks about a domain that it has not verified.
    private let hidesZone: Bool
    /// The command that gives the domain a key; nil if it has one.
    private let keyRemedy: String?
    /// The domains of From whose alignment with the signature is checked.
    var authors: [String] = []

    /// - Parameters:
    ///   - known: the owner's domains, or at least this one and its parents.
    ///   - files: the key files of this machine.
    ///   - showsCluster: the reader may see the nodes.
    ///   - isConfined: the reader is the account itself.
    init(
        _ domain: String, account: String? = nil, _ settings: Settings, nodes: SendingNodes,
        known: [DomainDocument], files: KeyFiles, showsCluster: Bool = true,
        isConfined: Bool = false
    ) {
        let names = DKIMKeyChooser.domainAndParents(of: domain).map(String.init)
        let nearest = names.lazy.compactMap { name in known.first { $0.domain == name } }.first
        let keys = names.lazy.map { name in
            Self.keys(of: name, known.first { $0.domain == name }, files)
        }
        self.message = ImaginaryMessage(from: domain, account: account, settings)
        self.mail = self.message.mail(keys: keys.first { !$0.isEmpty } ?? [])
        self.mail.owner = showsCluster ? account.map { " --account \($0)" } ?? "" : ""
        self.mail.returnAlias = nearest?.records.first { $0.purpose == "return_path" }
            .map { ($0.name, $0.value) }
        self.mail.mayNameNodes = showsCluster && account == nil
        self.mail.includeNames = nodes.includeNames
        self.mail.isOfAccount = account != nil
        self.account = account
        self.nodes = nodes
        self.incoming = IncomingPlanner(settings, nodes: nodes, only: domain)
        self.hidesZone =
            isConfined && !known.contains { $0.isVerified && names.contains($0.domain) }
        self.showsCluster = self.mail.mayNameNodes
        let other = nodes.accounts.first.map { "posthouse dns \(domain) --account \($0), or " }
        self.keyRemedy =
            self.mail.keys.isEmpty && nearest == nil
            ? "run \(other ?? "")posthouse domain add \(domain)" : nil
        if account != nil { self.confine() }
    }

    /// An account's mail is signed, so its direct mail gets the return address. Its domain then
    /// needs no SPF term, and the account need not learn the addresses.
    private mutating func confine() {
        let isReplaced = self.mail.returnDomain != nil && self.mail.includes.isEmpty
        if isReplaced || self.mail.envelopeDomain != self.mail.domain {
            self.mail.envelopeDomain = nil
        }
        if self.mail.unknownHost != nil { self.mail.unknownHost = "that this service uses" }
    }

    private static func keys(of domain: String, _ stored: DomainDocument?, _ files: KeyFiles)
        -> [DNSPlan.Key]
    {
        let known = (stored?.storedKeys ?? []).map(\.key)
        let own = files.files(inUseBy: stored.map { [$0] } ?? [])
            .filter { $0.name?.domain == domain }.compactMap(\.content)
            .filter { !known.contains($0.dated.key) }
            .map { DNSPlan.Key($0.dated.key.name, $0.key.publicKey) }
        let kept = (stored?.storedKeys ?? []).map { record, key, publicKey in
            let isNext = record.state == DomainDocument.Record.State.next.rawValue
            return DNSPlan.Key(key.name, publicKey, isNext: isNext)
        }
        return kept + own
    }

    func records(_ zone: Zone) -> [DNSPlanDocument.Record] {
        let domain = self.mail.domain
        let usesNodes =
            self.mail.showsNodes && (self.showsCluster || self.mail.envelopeDomain != nil)
        // Through a smart host, the nodes' names and addresses do not matter.
        let nodes = usesNodes ? self.nodes : SendingNodes(SendersDocument())
        let plan = DNSPlan(self.mail, from: nodes.sources(for: domain, zone), zone)
        var entries = self.hidesZone ? plan.unverifiedEntries : plan.domainEntries
        if !self.hidesZone { entries += self.authors.compactMap { plan.misalignment(of: $0) } }
        if self.showsCluster, !self.incoming.isEmpty {
            // The copies of a wildcard's records are still needed.
            entries.removeAll { $0.purpose == .mx && $0.action != .add }
            entries += self.incoming.entries(zone)
        }
        if self.showsCluster { entries += plan.clusterEntries }
        if let keyRemedy {
            let entry = DNSPlan.Entry(.dkim, domain, "TXT")
            entries.insert(entry.ask("\(domain) has no DKIM key", advice: keyRemedy), at: 0)
        }
        return entries.map { DNSPlanDocument.Record($0, account: self.account) }
    }

    /// `--from` says that mail leaves directly from these addresses.
    mutating func assumeDirect() {
        self.mail.isDirect = true
        self.mail.showsNodes = true
        self.mail.unknownHost = nil
    }

    /// The plan of several domains. A record that they share is listed once.
    ///
    /// - Parameter shared: further entries, which belong to no sending domain.
    static func plan(of planners: [DomainPlanner], and shared: [DNSPlan.Entry] = [], _ zone: Zone)
        -> DNSPlanDocument
    {
        var document = DNSPlanDocument()
        document.domains = planners.map(\.mail.domain)
        var seen: Set<[String?]> = []
        var records = planners.flatMap { $0.records(zone) }
        records += shared.map { DNSPlanDocument.Record($0, account: nil) }
        document.records = records.filter {
            let subject = $0.action == "ask" ? $0.node ?? $0.finding : $0.value
            return seen.insert([$0.purpose, $0.name, $0.type, subject]).inserted
        }
        return document
    }
}

extension DNSPlanDocument.Record {
    fileprivate init(_ entry: DNSPlan.Entry, account: String?) {
        self.init()
        self.account = account
        self.action = entry.action.rawValue
        self.purpose = entry.purpose.rawValue
        self.name = entry.name
        self.type = entry.type
        self.value = entry.value
        self.current = entry.current
        self.level = entry.level.rawValue
        self.finding = entry.finding
        self.advice = entry.advice
        self.node = entry.node
    }
}
