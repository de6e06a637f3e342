// UserListCommand.swift - posthouse user list: who can sign in, and where each user is kept.

import API
import ArgumentParser
import CommandIO
import OpenSSL
import Settings

struct UserList: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the users in the cluster and in the node's users file."
    )
    @OptionGroup var server: AdminOptions
    @Option(help: "List only the users in this file, without contacting a node.") var file: String?

    func perform(_ api: APISession) throws(CommandFailure) {
        let all = if let file { try Self.users(in: file) } else { try self.users(api) }
        api.show(document: all) { list in
            Human.table(
                ["NAME", "FROM", "CHANGED", "STREAM", "NOTE"],
                rows: list.users.map { user in
                    let source = user.source == "file" ? list.file ?? "" : user.source
                    return [user.name, source, user.changed, user.stream, Self.note(on: user)]
                })
        }
        guard api.output == .table else { return }
        if let file = all.file, !all.adopted.isEmpty {
            api.terminal.tell(
                "the adopted users in \(Human.safe(file)) no longer count from there "
                    + "(\(Human.count(all.adopted.count)))")
        }
        for text in all.warnings where all.users.contains(where: { $0.source == "cluster" }) {
            api.terminal.tell("posthouse: warning: \(Human.safe(text))")
        }
    }

    private static func note(on user: UsersDocument.Entry) -> String {
        if !user.isUsable { return "its password cannot be opened; see posthouse seal status" }
        if let fault = user.hashFault { return "cannot authenticate: \(fault)" }
        if user.hidesCluster { return "hides the cluster's user" }
        return user.allowsScram ? "" : "its hash rules SCRAM out"
    }

    private func users(_ api: APISession) throws(CommandFailure) -> UsersDocument {
        let client = try api.client
        var (all, query) = (UsersDocument(), UserQuery())
        query.limit = UserQuery.limitMax
        try client.forEachPage(API.listUsers, query: query) { page in
            (all.file, all.warnings) = (page.file, page.warnings)
            all.users += page.users
            all.adopted += page.adopted
        }
        return all
    }

    private static func users(in path: String) throws(CommandFailure) -> UsersDocument {
        guard SetupFiles.exists(path) else {
            throw CommandFailure(.noSuchThing, "cannot find \(path)")
        }
        let file = try UsersOnDisk(file: path).load()
        var all = UsersDocument()
        all.file = path
        all.users = file.names.sorted().map { name in
            var user = UsersDocument.Entry()
            (user.name, user.source) = (name, "file")
            user.stream = file.stream(of: name)?.rawValue
            user.allowsScram = file.hash(of: name).flatMap(ScramVerifier.init) != nil
            user.hashFault = file.hash(of: name).flatMap(PasswordHash.fault)?.text
            return user
        }
        return all
    }
}

extension UserQuery: PagedQuery {}
extension UsersDocument: PagedDocument {}
