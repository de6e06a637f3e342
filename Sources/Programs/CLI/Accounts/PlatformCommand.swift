// PlatformCommand.swift - posthouse platform: the limits within which platforms make accounts.

import API
package import ArgumentParser
import CommandIO
import Settings

package struct PlatformCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "platform",
        abstract: "Manage platforms, which create accounts for their customers.",
        discussion: "To create a platform, run 'posthouse key create NAME --role platform'.",
        subcommands: [PlatformList.self, PlatformUpdate.self])
    package init() {}
}

struct PlatformList: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the platforms and their limits.")
    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        try api.callAndShow(API.listPlatforms) { table(of: $0.platforms) }
    }
}

struct PlatformUpdate: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "update", abstract: "Change the limits of a platform and its accounts.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "The platform's name, which is the name of its API keys.") var name: String
    @Option(help: "The maximum number of accounts. A new platform may have 1000.")
    var maxAccounts: Int?
    @Option(
        help: """
            An IP pool that the platform may use, or '' for the default pool. New accounts use the \
            first pool.
            """)
    var pool: [String] = []
    @Option(help: "The maximum rate of each account, such as 5000/h, or none.") var rate: String?
    @Option(help: "The highest priority that an account may have: high, normal or low.")
    var priority: String?
    @Option(help: "The maximum number of queued messages for each account.")
    var maxQueuedMessages: Int?
    @Option(help: "The maximum size of each account's queued mail, such as 1GB.")
    var maxQueuedBytes: String?
    @Flag(
        inversion: .prefixedNo, help: "Let the platform show and erase addresses in its accounts.")
    var personalData: Bool?

    func perform(_ api: APISession) throws(CommandFailure) {
        var (path, request) = (AccountPath(), PlatformRequest())
        path.name = self.name
        request.accountsMax = self.maxAccounts
        request.pools = self.pool.isEmpty ? nil : self.pool
        request.rate = self.rate == "none" ? "" : self.rate
        request.handlesPersonalData = self.personalData
        request.priority = self.priority
        request.messagesMax = self.maxQueuedMessages
        request.bytesMax = self.maxQueuedBytes.flatMap(byteCount)
        guard self.maxQueuedBytes == nil || request.bytesMax != nil else {
            throw CommandFailure(.usage, "--max-queued-bytes takes a size such as 500MB")
        }
        guard request != PlatformRequest() else {
            throw CommandFailure(.usage, "name what is to change, such as --rate 5000/h")
        }
        try api.callAndShow(API.updatePlatform, path, body: request) { table(of: [$0]) }
    }
}

private func table(of platforms: [PlatformDocument]) -> String {
    let titles = ["NAME", "ACCOUNTS", "POOLS", "RATE", "PRIORITY", "MESSAGES", "BYTES", "ERASES"]
    let rows = platforms.map { platform -> [String?] in
        let pools = platform.pools.map { $0.isEmpty ? "(default)" : $0 }.joined(separator: ", ")
        let messages = platform.messagesMax.map { Human.count($0) } ?? "default"
        let bytes = platform.bytesMax.map { Human.bytes($0) } ?? "default"
        return [
            platform.name, "\(platform.accounts) of \(platform.accountsMax)", pools,
            platform.rate, platform.priority, messages, bytes,
            platform.handlesPersonalData ? "yes" : "no",
        ]
    }
    return Human.table(titles, rows: rows)
}

extension PlatformCommand: CommandWithExamples {
    package static let examples = [
        CommandExample("List the platforms.", "platform list"),
        CommandExample(
            "Set a platform's limits.", "platform update shops --max-accounts 200 --rate 5000/h"),
    ]
}
