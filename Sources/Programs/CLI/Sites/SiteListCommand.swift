// SiteListCommand.swift - posthouse provider list: the sites that get mail now.

import API
package import ArgumentParser
package import CommandIO

package struct SiteListCommand: APICommand {
    package static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the providers that you send to, starting with those that have problems.")
    @OptionGroup package var server: AdminOptions

    package init() {}

    package func perform(_ api: APISession) throws(CommandFailure) {
        let answer = try api.client.call(API.listSites)
        if answer.value.sites.isEmpty {
            api.terminal.tell("no provider has had mail in the last hour")
        }
        api.show(answer) { list in
            var table = TextTable([
                ("PROVIDER", .left), ("STATE", .left), ("DUE", .right), ("DEFERRED", .right),
                ("PER HOUR", .right), ("LIMIT", .right), ("LAST REPLY", .left),
            ])
            table.rows = list.sites.map { site in
                [
                    Human.safe(site.title), Human.safe(site.state), Human.count(site.queue.due),
                    Human.count(site.queue.deferred), Human.count(site.rate.used),
                    site.rate.allowed.map { Human.count($0) } ?? "none",
                    Human.safe(site.lastReply?.reply ?? "-", limit: 70),
                ]
            }
            let rest = list.total - list.sites.count
            return (table.rows.isEmpty ? "" : table.text)
                + (rest > 0 ? "and \(Human.count(rest)) smaller ones\n" : "")
        }
    }
}
