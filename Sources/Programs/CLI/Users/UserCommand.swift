// UserCommand.swift - posthouse user: who may authenticate.
//
// See       UserListCommand; Docs/Guides/Listeners.md#smtp-auth.

import API
package import ArgumentParser
import CommandIO
import Glibc
import OpenSSL
import Settings

package struct UserCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "user", abstract: "Manage SMTP AUTH users.",
        subcommands: [UserAdd.self, UserUpdate.self, UserRemove.self, UserList.self])
    package init() {}
}

/// Where a user is kept.
struct UserStoreOptions: ParsableArguments {
    @Flag(help: "Change the users that the cluster stores for all nodes.") var cluster = false
    @Option(help: "Change this users file (relay.users). Defaults to \(UsersOnDisk.usualFile).")
    var file: String?
    @OptionGroup var server: AdminOptions

    func validate() throws {
        if self.cluster, self.file != nil {
            throw ValidationError("give --cluster or --file, not both")
        }
        let node = self.server.node
        if !self.cluster,
            [node.server, node.tokenFile, node.ca, node.nodeConfig].contains(where: { $0 != nil })
        {
            throw ValidationError("only --cluster asks a node; add it")
        }
    }

    /// Refuses the default file for a user whom the cluster keeps: the change would not count.
    func disk(for name: String, _ terminal: Terminal) throws(CommandFailure) -> UsersOnDisk {
        if let file { return UsersOnDisk(file: file) }
        var query = UserQuery()
        query.name = name
        let settings = terminal.settingsFile
        let node = AdminClient.running(settings)
        // The file can also be changed while no node answers.
        let known = try? node?.call(API.listUsers, query: query).value
        if let known, !known.adopted.isEmpty || known.users.first?.source == "cluster" {
            throw CommandFailure(
                .usage, "the cluster keeps the user \(Human.safe(name)); add --cluster")
        }
        if known == nil, try Logins(terminal)?.server() != nil {
            throw CommandFailure(
                .usage, "add --cluster for the cluster of your login, or name a file with --file")
        }
        if let known, known.file == nil {
            (query.name, query.limit) = (nil, 1)
            guard try node?.call(API.listUsers, query: query).value.users.isEmpty == true else {
                throw CommandFailure(
                    .usage, "the cluster keeps the users; add --cluster, or name a file with --file"
                )
            }
            terminal.tell(
                "posthouse: warning: the node reads no file of users; set relay.users, or use "
                    + "--cluster")
        }
        if let used = known?.file, used != UsersOnDisk.usualFile || !SetupFiles.exists(used) {
            terminal.tell(
                "posthouse: warning: the cluster's users file is \(Human.safe(used)); change it "
                    + "with --file on the machine that has it, or use --cluster")
        }
        return UsersOnDisk(file: UsersOnDisk.usualFile)
    }

    func show(_ answer: Answer<UserChangeDocument>, _ terminal: Terminal) {
        guard self.server.output == .table else {
            return terminal.write(json: answer.json)
        }
        terminal.tell(Human.safe("\(answer.value.action) \(answer.value.name)"))
        for text in answer.value.warnings {
            terminal.tell("posthouse: warning: \(Human.safe(text))")
        }
    }

    func show(_ action: String, inFile name: String, _ terminal: Terminal) {
        var change = UserChangeDocument()
        (change.name, change.action) = (name, action)
        self.show(Answer(change.json), terminal)
    }
}

struct UsersOnDisk {
    static let usualFile = "/etc/posthouse/users"

    let file: String

    /// The users in the file; none if it does not exist.
    func load() throws(CommandFailure) -> UserFile {
        let bytes: [UInt8]
        do {
            bytes = try FileAccess.system.read(self.file)
        } catch .missing {
            return UserFile()
        } catch {
            throw CommandFailure(
                error == .notPermitted ? .notPermitted : .inputOutput, "\(self.file) \(error.text)")
        }
        do {
            return try UserFile(saved: bytes)
        } catch {
            throw CommandFailure(.badData, "\(self.file):\(error.line): \(error.what)")
        }
    }

    /// A new file that root makes goes to the relay's account, which has to read it.
    func save(_ users: UserFile) throws(CommandFailure) {
        do {
            try AtomicFile.replace(
                self.file, with: Array(users.text.utf8), mode: 0o600,
                owner: RelayUser(Settings()).map { ($0.user, $0.group) })
        } catch {
            throw CommandFailure(
                error.code == EACCES || error.code == EPERM ? .notPermitted : .inputOutput,
                "cannot write \(self.file): \(String(cString: strerror(error.code)))")
        }
    }
}

extension PasswordHash.Scheme: ExpressibleByArgument {}

/// The values of `--stream`.
enum UserStream: String, ExpressibleByArgument, CaseIterable {
    case transactional, bulk
    case unset = "none"

    static var help: ArgumentHelp { "The stream for the user's messages that do not specify one." }

    var inFile: Settings.Stream? { Settings.Stream(rawValue: self.rawValue) }
}

struct UserAdd: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "add", abstract: "Add a user, or change a user's password.",
        discussion: """
            The password is read from the terminal, standard input or a file. With --cluster, the \
            change applies to all nodes immediately. A users file applies within seconds on a \
            single node; in a cluster, copy it to all nodes that have settings files.
            """)
    @Argument(help: "The user's name.") var name: String
    @OptionGroup var place: UserStoreOptions
    @Option(
        help: "A file whose first line is the password. Leading and trailing spaces are ignored.")
    var passwordFile: String?
    @Option(help: "The password hashing scheme. SCRAM-SHA-256 authentication requires scram.")
    var hash = PasswordHash.Scheme.scram
    @Option(help: UserStream.help) var stream: UserStream?

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        guard UserFile.isValid(name: self.name) else {
            throw CommandFailure(.badData, "a user name has \(UserFile.nameRule)")
        }
        guard !self.place.cluster else { return try self.addToCluster(terminal) }
        let disk = try self.place.disk(for: self.name, terminal)
        var users = try disk.load()
        let action = users.hash(of: self.name) == nil ? "added" : "changed"
        users.set(self.name, hash: try self.hashed(terminal))
        if let stream { users.set(self.name, stream: stream.inFile) }
        try disk.save(users)
        self.place.show(action, inFile: self.name, terminal)
    }

    /// The password itself stays on this machine.
    private func addToCluster(_ terminal: Terminal) throws(CommandFailure) {
        let api = APISession(self.place.server, terminal)
        let client = try api.client
        var (path, request) = (UserPath(), UserRequest())
        (path.name, request.hash) = (self.name, try self.hashed(terminal))
        request.stream = self.stream?.rawValue
        self.place.show(try client.call(API.putUser, path, body: request), terminal)
    }

    private func hashed(_ terminal: Terminal) throws(CommandFailure) -> String {
        let password = try self.password(terminal)
        guard let hash = PasswordHash.make(Array(password.utf8), scheme: self.hash) else {
            throw CommandFailure(
                .badData, "a password has 1 … \(PasswordHash.longestPasswordBytes) bytes")
        }
        return hash
    }

    private func password(_ terminal: Terminal) throws(CommandFailure) -> String {
        if let passwordFile { return try AdminOptions.secret(in: passwordFile) }
        guard terminal.isInteractive else {
            let bytes = terminal.readInput(FileAccess.limitBytes) ?? []
            return try AdminOptions.secret(bytes, from: "standard input")
        }
        let first = terminal.askSecret("Password: ") ?? ""
        guard terminal.askSecret("Again: ") == first else {
            throw CommandFailure(.badData, "the passwords differ; nothing changed")
        }
        return first
    }
}

struct UserUpdate: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "update", abstract: "Change a user's stream without changing the password.")
    @Argument(help: "The user's name.") var name: String
    @OptionGroup var place: UserStoreOptions
    @Option(help: UserStream.help) var stream: UserStream

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        guard !self.place.cluster else {
            var path = UserPath()
            path.name = self.name
            var request = UserRequest()
            request.stream = self.stream.rawValue
            let client = try APISession(self.place.server, terminal).client
            return self.place.show(try client.call(API.putUser, path, body: request), terminal)
        }
        let disk = try self.place.disk(for: self.name, terminal)
        var users = try disk.load()
        guard users.hash(of: self.name) != nil else {
            throw CommandFailure(.noSuchThing, "no user \(Human.safe(self.name)) in \(disk.file)")
        }
        users.set(self.name, stream: self.stream.inFile)
        try disk.save(users)
        self.place.show("changed", inFile: self.name, terminal)
    }
}

struct UserRemove: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Remove a user.")
    @Argument(help: "The user's name.") var name: String
    @OptionGroup var place: UserStoreOptions

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        guard !self.place.cluster else {
            var path = UserPath()
            path.name = self.name
            let client = try APISession(self.place.server, terminal).client
            return self.place.show(try client.call(API.removeUser, path), terminal)
        }
        let disk = try self.place.disk(for: self.name, terminal)
        var users = try disk.load()
        guard users.remove(self.name) else {
            throw CommandFailure(
                .noSuchThing, "no user \(Human.safe(self.name)) in \(disk.file)")
        }
        try disk.save(users)
        self.place.show("removed", inFile: self.name, terminal)
    }
}

extension UserCommand: CommandWithExamples {
    package static let examples = [
        CommandExample(
            "Add a user for all nodes, and type the password.", "user add shop --cluster"),
        CommandExample(
            "Add a user to the users file, from a script.",
            "user add shop --password-file shop.password"),
        CommandExample(
            "Prevent complaints about newsletters from blocking a user's mail.",
            "user update wiki --cluster --stream transactional"),
        CommandExample("Remove a user.", "user remove shop --cluster"),
        CommandExample("See who can authenticate.", "user list"),
    ]
}
