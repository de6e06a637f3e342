// ImportRules.swift - what Package.swift cannot say: purity, and the modules of the toolchain.
//
// See       Docs/Internals/Architecture.md, which says why.

package enum ImportRules {
    /// Pure: no clock, dice, log, task, file, socket or promise.
    static let pureTargets: Set<String> = [
        "API", "Charges", "MailPolicy", "MailQueue", "Milter", "Throttle", "PeerProtocol",
        "Primitives",
        "QueueModel", "Raft",
        "Replication", "ReportReader", "SMTP", "Spool", "Tables", "WebConsole",
    ]

    /// Parts of a driver that are pure all the same.
    static let pureFolders = ["Sources/Base/Networking/Proxy/"]

    /// What pure code may import beside pure targets: computations and plain values.
    static let pureImports: Set<String> = [
        "CChecksum", "CIDN2", "CLines", "CText", "CZstd", "DequeModule", "FoundationEssentials",
        "Settings",
        "NIOCore.ByteBuffer", "NodeAPI.ProblemKind", "NodeAPI.StatusReason", "NodeAPI.SignInNote",
        "NodeAPI.SourceUse",
    ]

    /// These drivers reach the system only through other targets, which tests can replace.
    static let withoutGlibc: Set<String> = [
        "Admission", "Cluster", "ControlPlane", "Delivery", "Directories", "Feedback",
        "Management", "NodeAPI", "Operations", "Reception", "SES", "Tenants",
    ]

    /// The modules of the toolchain that the program may use.
    static let toolchain: Set<String> = ["FoundationEssentials", "Glibc", "Synchronization"]

    /// The code of `apply`. Every node must compute the same, whatever libraries it has.
    static let stateFolder = "Sources/State/"

    /// Words that `stateFolder` does not say: a library, and our types that wrap one.
    static let stateBans: Set<String> = [
        "Base64", "Charset", "Civil", "FoundationEssentials", "StatedTime", "SystemCharsets",
        "rfc3339", "rfc5322",
    ]

    /// These files convert times that they are given, so they may say `Date`.
    static let calendarFiles: Set<String> = ["Sources/Base/Primitives/Time/Civil.swift"]

    /// Tests, tools and plugins may use these too.
    static let toolchainForTools: Set<String> = [
        "Dispatch", "Foundation", "PackagePlugin", "Testing",
    ]

    /// Words that a pure target does not say, with what it says instead.
    package static let pureBans: [String: String] = [
        "Date": "take an Instant or a WallTime as a parameter",
        "ContinuousClock": "take `now: Instant` as a parameter",
        "SuspendingClock": "take `now: Instant` as a parameter",
        "Task": "return an action; a driver carries it out",
        "async": "return an action; a driver carries it out",
        "await": "return an action; a driver carries it out",
        "actor": "a machine has one owner; a driver confines it",
        "SystemRandomNumberGenerator": "take `inout Generator`",
        "UUID": "draw bytes from the Generator that you are given",
        "hashValue": "it differs from process to process; use StableHash",
        "Hasher": "it differs from process to process; use StableHash",
        "ObjectIdentifier": "it differs from run to run; use an id of ours",
        "print": "return an action; a driver logs",
        "Logger": "return an action; a driver logs",
        "Foundation": "use FoundationEssentials",
        "FileManager": "return an action; a driver has the files",
        "ProcessInfo": "take the value as a parameter",
        "Dispatch": "return an action; a driver has the threads",
        "DispatchQueue": "return an action; a driver has the threads",
        "Thread": "return an action; a driver has the threads",
        "EventLoop": "return an action; a driver has the loop",
        "EventLoopFuture": "return an action; a driver has the loop",
        "EventLoopPromise": "return an action; a driver has the loop",
        "Channel": "return an action; a driver has the socket",
        "Continuation": "return an action; a driver waits",
        "CheckedContinuation": "return an action; a driver waits",
        "UnsafeContinuation": "return an action; a driver waits",
        "Mutex": "a machine has one owner and needs no lock",
        "Atomic": "a machine has one owner and needs no atomics",
    ]

    /// Calls that draw from the system's dice unless they are handed a generator.
    package static let dice: Set<String> = ["random", "randomElement", "shuffle", "shuffled"]
}

package enum Limits {
    package static let functionLines = 70
    package static let fileLines = 500
    /// These files keep the state of one type private, and may have `largeFileLines`.
    static let largeFiles = [
        "Sources/State/MailQueue/Core/QueueCore.swift",
        "Sources/Relay/Delivery/Connections/ClientConnection.swift",
        "Sources/Relay/Delivery/Destinations/Destination.swift",
    ]
    static let largeFileLines = 900
    package static let lineColumns = 100
    /// Entries of `Sources`, and of `Tests`.
    package static let groups = 10
    /// Source files side by side.
    package static let folderFiles = 30
    /// Entries in `Tests/Lint/tidy-exceptions.txt`. Lower it when one goes; never raise it.
    package static let exceptions = 0
}
