// KnownDomains.swift - asks a node for the cluster's DKIM keys, for commands that also work alone.

import API
import CLI
import CommandIO
import DKIM

struct KnownDomains {
    private(set) var all: [DomainDocument] = []
    /// What to do if this machine's files have no key either.
    private(set) var remedy: String

    /// - Parameters:
    ///   - domain: only it and its parents.
    ///   - account: nil for the operator's domains.
    init(
        for domain: String?, of account: String? = nil, _ options: KeyFileOptions,
        _ server: AdminAddress, _ terminal: Terminal
    ) {
        let name = domain ?? "DOMAIN"
        self.remedy = "run posthouse domain add \(name), or for a key file: dkim new \(name)"
        // --keys alone names a directory that need not be any node's.
        guard options.keys == nil || server.server != nil else { return }
        do throws(CommandFailure) {
            let client = try server.client(terminal, config: options.config)
            let names: [String?] =
                domain.map { DKIMKeyChooser.domainAndParents(of: $0).map(String.init) } ?? [nil]
            for name in names {
                var query = DomainQuery()
                (query.domain, query.includesAdopted) = (name, true)
                query.owner.account = account
                self.all += try client.domains(query)
            }
        } catch {
            let gap = "the cluster's keys are not checked: \(error.message)"
            self.remedy = "\(gap). If it has none, \(self.remedy)"
            if error.status != .noNodeReachable { terminal.tell("note: \(gap)") }
        }
    }

    /// For a node, which knows them.
    init(_ all: [DomainDocument]) {
        self.all = all
        self.remedy = "see posthouse domain list"
    }
}
