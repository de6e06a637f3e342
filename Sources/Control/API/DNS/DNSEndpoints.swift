// DNSEndpoints.swift - the endpoints of the DNS plan, and their documents.

extension API {
    package static let dnsPlan = HTTPEndpoint(
        .get, "/v1/dns", name: "showDNSPlan", topic: "Domains", permission: .readAccount,
        isForAccounts: true, spansAccounts: true, testKeys: .allowed,
        summary: "Compares the DNS with what the mail needs: the records to keep, add or change.",
        query: DNSPlanQuery.self, answer: DNSPlanDocument.self,
        errors: [.noSuchDomain, .noSuchAccount, .tooManyDomainRequests] + .ofReading,
        details: "The plan of an account's domain has only the records of that domain. The "
            + "records of the nodes and of the return domain need the permission `read_cluster`. "
            + "For an account, each domain counts as one check of that domain.")

    package static let senders = HTTPEndpoint(
        .get, "/v1/dns/senders", name: "listSenders", topic: "Domains", permission: .readCluster,
        summary: "Lists the names and addresses that the nodes send with.",
        query: SendersQuery.self, answer: SendersDocument.self, errors: .ofReading,
        details: "It asks no DNS server.")
}

package struct DNSPlanQuery: Document {
    package static let domainsMax = 20

    package var owner = DomainOwnerQuery()
    package var domain: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        self.owner.visitMembers(&visitor)
        visitor.visitIfPresent(
            "domain", &self.domain, "If left out, the first \(Self.domainsMax) domains.")
    }
}

/// `posthouse.dns-plan/1`.
package struct DNSPlanDocument: Document {
    package struct Record: Document {
        package var action = ""
        package var purpose = ""
        package var name = ""
        package var type = ""
        package var value: String?
        package var current: [String] = []
        package var level = ""
        package var finding = ""
        package var advice: String?
        package var node: String?
        package var account: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit(
                "action", &self.action,
                "`keep`, `add` or `change`; `ask` if you must decide, and `unknown` if a lookup "
                    + "has failed.")
            visitor.visit(
                "purpose", &self.purpose,
                "`dkim`, `spf`, `dmarc`, `return_path`, `mx`, `ehlo`, `ptr` or `nodes`.")
            visitor.visit("name", &self.name, "The whole name, without a final dot.")
            visitor.visit("type", &self.type)
            visitor.visit(
                "value", &self.value, "In one piece, without quotes. Null if none is proposed.")
            visitor.visit(
                "current", &self.current, "What is published now. A change replaces all of it.")
            visitor.visit("level", &self.level, "`ok`, `warning`, `error` or `unknown`.")
            visitor.visit("finding", &self.finding, "What the DNS has now, and what that means.")
            visitor.visit("advice", &self.advice)
            visitor.visitIfPresent("node", &self.node, "The node that the record is for.")
            visitor.visitIfPresent("account", &self.account, "The account that has the domain.")
        }
    }

    package var domains: [String] = []
    package var isComplete = true
    package var records: [Record] = []
    package var customerRecords: [Record] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.dns-plan/1")
        visitor.visit("domains", &self.domains, "The domains that `records` is for.")
        visitor.visit("complete", &self.isComplete, "False if there are further domains.")
        visitor.visit(
            "records", &self.records,
            "The records of the named account, or else those that the caller publishes.")
        visitor.visit(
            "account_records", &self.customerRecords,
            "If an operator or a platform names no account: the records of its customers. Do not "
                + "publish them, since a DKIM record lets its account send from the domain.")
    }
}

package struct SendersQuery: Document {
    package var domain: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("domain", &self.domain, "The domain that `accounts` is about.")
    }
}

/// `posthouse.senders/1`.
package struct SendersDocument: Document {
    package struct Pool: Document {
        package var name = ""
        package var addresses: [String] = []

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("name", &self.name)
            visitor.visit("addresses", &self.addresses)
        }
    }

    package struct Node: Document {
        package var name = ""
        package var delivers = true
        package var helo = ""
        package var sources: [String] = []
        package var publicAddresses: [String] = []
        package var pools: [Pool] = []
        package var interfaces: [String] = []
        package var routedAddresses: [String] = []
        package var usesIPv6 = true

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("name", &self.name)
            visitor.visit("delivers", &self.delivers)
            visitor.visit("helo", &self.helo)
            visitor.visit("sources", &self.sources, "`delivery.source`.")
            visitor.visit("public_addresses", &self.publicAddresses, "`delivery.public_address`.")
            visitor.visit("pools", &self.pools, "The pools in the node's settings.")
            visitor.visit(
                "interfaces", &self.interfaces, "The machine's addresses; empty if not known.")
            visitor.visit(
                "routed_addresses", &self.routedAddresses,
                "The source addresses of the machine's routes to the Internet.")
            visitor.visit("ipv6", &self.usesIPv6)
        }
    }

    package var nodes: [Node] = []
    package var silent: [String] = []
    package var accounts: [String] = []
    package var includeNames: [String] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.senders/1")
        visitor.visit("nodes", &self.nodes)
        visitor.visit("silent", &self.silent, "The nodes of which nothing is known.")
        visitor.visit("accounts", &self.accounts, "The first accounts that have added `domain`.")
        visitor.visit(
            "include_names", &self.includeNames,
            "The possible names of the SPF record that accounts' domains include.")
    }
}

extension SendersDocument.Node {
    /// What the status says about a node that does not describe itself. Nil if it says nothing.
    package init?(_ node: ClusterDocument.Node) {
        guard let sending = node.sending else { return nil }
        self.init()
        self.name = node.name
        self.delivers = sending.delivers
        self.helo = sending.helo
        self.sources = sending.sources
    }
}
