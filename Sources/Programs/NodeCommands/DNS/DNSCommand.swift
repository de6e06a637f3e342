// DNSCommand.swift - posthouse dns: the DNS records to keep, add or change.

import API
import ArgumentParser
import CLI
import CommandIO
import DKIM

struct DNSCommand: APICommand, CommandWithExamples {
    static let configuration = CommandConfiguration(
        commandName: "dns", abstract: "Print the DNS records to keep, add or change.",
        discussion: """
            Compares the published DNS records with the host names and IP addresses that the nodes \
            send from. A proposed record never weakens a policy, takes over another machine's \
            name, or breaks the domain's other senders. Every line except the records to publish \
            begins with a semicolon. Customers publish their own records, so those lines begin \
            with a semicolon too, unless you give --account.
            """)
    static let examples = [
        CommandExample("Show the missing DNS records of all domains.", "dns"),
        CommandExample(
            "Show the records for a customer's domain.", "dns shop.example --account shop"),
    ]

    @Argument(
        help: """
            The domain. Defaults to the first 20 each of your sender domains, your own accounts' \
            domains, your customers' domains and the relay domains.
            """)
    var domain: String?
    @Option(help: "Use only the domains of this account.") var account: String?
    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        var query = DNSPlanQuery()
        query.domain = try self.domain.map(KeyName.checkedDomain)
        query.owner.account = self.account
        let plan = try api.callAndShow(API.dnsPlan, query: query) { $0.text }
        guard plan.domains.isEmpty, plan.customerRecords.isEmpty else { return }
        api.terminal.tell("there is no sending domain yet; run posthouse domain add DOMAIN")
    }
}
