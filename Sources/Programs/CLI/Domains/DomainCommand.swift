// DomainCommand.swift - posthouse domain: the DKIM keys that the cluster keeps for all nodes.

package import API
package import ArgumentParser
package import CommandIO
package import DKIM
import OpenSSL

/// The parent command is in NodeCommands, which adds the subcommands that read a node's files.
package enum DomainSubcommands {
    /// These are existentials, as ArgumentParser lists commands.
    package static var all: [any ParsableCommand.Type] {
        [
            DomainAdd.self, DomainList.self, DomainShow.self, DomainRotate.self, DomainRemove.self,
        ]
    }
}

struct DomainOwnerOptions: ParsableArguments {
    @Option(help: "Use the domains of this account, or of platform:NAME.")
    var account: String?

    var query: DomainOwnerQuery {
        var query = DomainOwnerQuery()
        query.account = self.account
        return query
    }
}

/// What `add` and `rotate` take.
struct NewKeyOptions: ParsableArguments {
    @Option(help: "The DKIM selector. By default, a new selector is generated.")
    var selector: String?
    @Option(
        help: ArgumentHelp("Use this existing private key. Requires --selector.", valueName: "file")
    )
    var key: String?
    @Flag(help: "Treat the domain as verified, and sign immediately without checking the DNS.")
    var verified = false

    func validate() throws {
        if self.key != nil, self.selector == nil {
            throw ValidationError("--key needs --selector: the name that the key's DNS record has")
        }
    }

    func request() throws(CommandFailure) -> DomainKeyRequest {
        var request = DomainKeyRequest()
        (request.selector, request.isVerified) = (self.selector, self.verified ? true : nil)
        guard let path = self.key else { return request }
        _ = try AdminOptions.bytes(of: path)
        do {
            request.privateKey = String(decoding: try KeyFiles.key(at: path).pem(), as: UTF8.self)
        } catch {
            throw CommandFailure(.badData, "\(path) \(error)")
        }
        return request
    }
}

struct DomainAdd: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Create a DKIM key for a domain, and print the DNS records to publish.",
        discussion: """
            All nodes sign with the DKIM key once its DNS record is published. If the domain \
            already exists, its DKIM key is not changed.
            """)
    @Argument(help: "The domain of your From addresses. The DKIM key also signs for subdomains.")
    var domain: String
    @OptionGroup var key: NewKeyOptions
    @Flag(name: .customLong("ed25519"), help: "Also create an Ed25519 key.") var ed25519 = false
    @OptionGroup var owner: DomainOwnerOptions
    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = AddDomainRequest()
        request.domain = try KeyName.checkedDomain(self.domain)
        (request.key, request.addsEd25519) = (try self.key.request(), self.ed25519 ? true : nil)
        let answer = try api.client.call(
            API.addDomain, query: self.owner.query, body: request)
        api.showRecords(answer)
    }
}

struct DomainList: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the domains of all accounts, and their DKIM keys.",
        discussion:
            "The DNS column shows the result of the last check. `domain show` repeats the check.")
    @OptionGroup var owner: DomainOwnerOptions
    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        var (all, query) = (DomainsDocument(), DomainQuery())
        query.owner = self.owner.query
        try api.client.forEachPage(API.listDomains, query: query) { page in
            all.domains += page.domains
            all.accountDomains += page.accountDomains
        }
        api.show(document: all) { list in
            var table = TextTable(["DOMAIN", "SELECTOR", "STATE", "DNS", "KEPT IN"])
            var accounts: [String?] = []
            for domain in list.domains + list.accountDomains {
                for row in Self.rows(of: domain) {
                    table.rows.append(row.map { Human.safe($0) })
                    accounts.append(domain.account)
                }
            }
            return table.withAccounts(accounts).text
        }
    }

    /// One row for each key.
    private static func rows(of domain: DomainDocument) -> [[String]] {
        let files = domain.files.filter(\.isInUse)
        let records = domain.records.filter(\.isKey)
        let stored: [[String]] = records.map { record in
            let place = files.first { $0.selector == record.selector }?.place ?? "cluster"
            let state = domain.isDisabled ? "disabled" : record.state
            return [domain.domain, record.selector, state, record.dns, place]
        }
        let unstored = files.filter { !records.map(\.selector).contains($0.selector) }
        return stored + unstored.map { [domain.domain, $0.selector, "file", "-", $0.place] }
    }
}

struct DomainShow: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Compare a domain's required DNS records with the published records.")
    @Argument(help: "The domain.") var domain: String
    @OptionGroup var owner: DomainOwnerOptions
    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        let path = try DomainPath(self.domain)
        try api.callAndShow(API.showDomain, path, query: self.owner.query) {
            $0.page(at: api.terminal.now()) + "\n" + api.planText(of: $0)
        }
    }
}

struct DomainRotate: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate", abstract: "Create a new DKIM key, and print its DNS record.",
        discussion: """
            All nodes sign with the old DKIM key until the new DNS record is found, and then \
            switch to the new key.
            """)
    @Argument(help: "The domain.") var domain: String
    @OptionGroup var key: NewKeyOptions
    @OptionGroup var owner: DomainOwnerOptions
    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        let (path, request) = (try DomainPath(self.domain), try self.key.request())
        let answer = try api.client.call(
            API.rotateDomain, path, query: self.owner.query, body: request)
        api.showRecords(answer)
    }
}

struct DomainRemove: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Delete a domain's DKIM keys.",
        discussion: """
            The domain's new and queued mail is then sent unsigned, unless a parent domain has a \
            DKIM key. If the domain belongs to an account, its queued mail fails instead.
            """)
    @Argument(help: "The domain.") var domain: String
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var owner: DomainOwnerOptions
    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        let (path, client) = (try DomainPath(self.domain), try api.client)
        if !self.yes {
            try api.terminal.confirm(
                "Delete the DKIM keys of \(path.domain) for good?",
                hint: "add --yes to delete the keys")
        }
        let answer = try client.call(API.removeDomain, path, query: self.owner.query)
        api.show(answer) { removed in
            "removed \(path.domain)\n"
                + removed.retired.map { $0.advice(at: api.terminal.now()) + "\n" }.joined()
        }
    }
}

extension DomainPath {
    fileprivate init(_ text: String) throws(CommandFailure) {
        self.init()
        self.domain = try KeyName.checkedDomain(text)
    }
}

extension AdminClient {
    /// All domains of one owner.
    package func domains(_ query: DomainQuery = DomainQuery()) throws(CommandFailure)
        -> [DomainDocument]
    {
        var all: [DomainDocument] = []
        try self.forEachPage(API.listDomains, query: query) { page in
            all += page.domains
        }
        return all
    }
}

extension DomainSubcommands {
    package static let examples = [
        CommandExample(
            "Create a DKIM key, and print the DNS record to publish.", "domain add example.com"),
        CommandExample(
            "Use an existing DKIM key whose record is already published.",
            "domain add example.com --key mail.private --selector mail"),
        CommandExample(
            "Allow an account to send from a domain immediately.",
            "domain add shop.example --account shop --verified"),
        CommandExample("See whether the record is published.", "domain show example.com"),
        CommandExample("Replace the DKIM key.", "domain rotate example.com"),
        CommandExample("List the domains and their DKIM keys.", "domain list"),
        CommandExample("Stop signing, and delete the DKIM keys.", "domain remove example.com"),
    ]
}

extension KeyName {
    /// Checks a domain on the command line, and returns it as keys name it.
    package static func checkedDomain(_ text: String) throws(CommandFailure) -> String {
        guard let name = KeyName(domain: text, selector: "s") else {
            throw CommandFailure(.usage, "\(Human.safe(text)) is not a domain like example.com")
        }
        return name.domain
    }
}

extension DomainQuery: PagedQuery {}
extension DomainsDocument: PagedDocument {}
