// QueueSummaryCommand.swift - posthouse queue summary: waiting recipients by provider and age.

import API
import ArgumentParser
import CommandIO

struct QueueSummaryCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "summary", abstract: "Count waiting recipients by provider and age.")
    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        try api.callAndShow(API.queueSummary, text: Self.text)
    }

    private static func text(_ summary: SummaryDocument) -> String {
        let ages = summary.ages.map { $0 == "older" ? "OLDER" : Human.safe($0) }
        let titles = ["RECIPIENTS"] + ages + ["DUE", "ON NODES", "DEFERRED", "HELD"]
        var table = TextTable(["PROVIDER"]).adding(.right, titles).adding(.left, ["LAST REPLY"])
        var total = [Int](repeating: 0, count: titles.count)
        for provider in summary.providers {
            let byAge = ages.indices.map { $0 < provider.byAge.count ? provider.byAge[$0] : 0 }
            let numbers =
                [provider.recipients] + byAge + [
                    provider.due, provider.leased, provider.deferred, provider.held,
                ]
            total = zip(total, numbers).map { $0 &+ $1 }
            table.rows.append(
                [Human.safe(provider.provider, limit: 40)] + numbers.map { Human.count($0) }
                    + [Human.safe(provider.lastReply ?? "-", limit: 60)])
        }
        table.rows.append(["(total)"] + total.map { Human.count($0) } + [""])
        return table.text
    }
}
