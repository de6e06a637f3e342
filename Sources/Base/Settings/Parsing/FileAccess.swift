// FileAccess.swift - reads the files that settings name, and checks their permissions.

import Glibc
import MemoryFiles

/// File access for settings; tests substitute their own.
package struct FileAccess: Sendable {
    /// Bytes of a file that settings read, at most.
    package static let limitBytes = 16 << 20

    /// Why a file cannot be read.
    package enum Failure: Error, Hashable, Sendable {
        case missing
        case notPermitted
        case notAFile
        case tooLarge
        case other(code: Int32)

        /// The error text that follows the file's name.
        package var text: String {
            switch self {
            case .missing: "does not exist"
            case .notPermitted: "may not be read by this user"
            case .notAFile: "is not a file"
            case .tooLarge: "is larger than \(FileAccess.limitBytes >> 20) MiB"
            case .other(let code): "cannot be read: \(String(cString: strerror(code)))"
            }
        }

        /// What to do about a file that the settings name.
        package var remedy: String {
            self == .tooLarge
                ? "shorten it, or divide its entries among several tables with a file each"
                : "make it readable, or name another file"
        }
    }

    /// The whole content of the file at a path.
    package var read: @Sendable (String) throws(Failure) -> [UInt8]

    /// What every user of the machine may do with the file at a path.
    package struct Exposure: OptionSet, Hashable, Sendable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        package static let readable = Exposure(rawValue: 1)
        package static let writable = Exposure(rawValue: 2)
    }
    package var exposure: @Sendable (String) -> Exposure

    /// The names in the folder at a path, in any order.
    package var list: @Sendable (String) throws(Failure) -> [String]

    /// The value of an environment variable.
    package var environment: @Sendable (String) -> String?

    /// Is told the path of each file that is read for its secret.
    package var noteSecret: @Sendable (String) -> Void = { _ in }

    /// A file at one of these paths may be missing. Its setting then has no content.
    package var optionalPaths: Set<String> = []

    /// False for files that are checked without a machine's listeners and cluster membership.
    package var checksMachine = true

    package init(
        read: @escaping @Sendable (String) throws(Failure) -> [UInt8],
        exposure: @escaping @Sendable (String) -> Exposure = { _ in [] },
        list: @escaping @Sendable (String) throws(Failure) -> [String] = { _ in [] },
        environment: @escaping @Sendable (String) -> String? = { _ in nil }
    ) {
        self.read = read
        self.exposure = exposure
        self.list = list
        self.environment = environment
    }

    /// The real file system, and the files that the cluster keeps.
    package static let system = FileAccess(
        read: { path throws(Failure) in try FileAccess.readAll(path) },
        exposure: { FileAccess.exposure(of: $0) },
        list: { path throws(Failure) in try FileAccess.names(in: path) },
        environment: { name in getenv(name).map { String(cString: $0) } }
    ).withMemoryFiles

    package var withMemoryFiles: FileAccess {
        var access = self
        access.read = { path throws(Failure) in
            if let file = MemoryFile.named(path) { return file.bytes }
            return try self.read(path)
        }
        return access
    }

    /// Whether the path leads to an ordinary file of the system.
    package static func isRegular(_ path: String) -> Bool {
        var facts = stat()
        return stat(path, &facts) == 0 && facts.st_mode & S_IFMT == S_IFREG
    }

    private static func names(in path: String) throws(Failure) -> [String] {
        guard let folder = opendir(path) else { throw Failure(errno) }
        defer { closedir(folder) }
        var names: [String] = []
        while true {
            errno = 0
            guard let name = readdir(folder)?.pointer(to: \.d_name.0) else { break }
            names.append(String(cString: name))
        }
        guard errno == 0 else { throw Failure(errno) }
        return names
    }

    /// Nobody else reaches a file in a directory that only its owner may enter.
    private static func exposure(of path: String) -> Exposure {
        guard let real = realpath(path, nil) else { return [] }
        defer { free(real) }
        var facts = stat()
        guard stat(real, &facts) == 0, facts.st_mode & S_IFMT == S_IFREG else { return [] }
        var exposure: Exposure = []
        if facts.st_mode & S_IROTH != 0 { exposure.insert(.readable) }
        if facts.st_mode & S_IWOTH != 0 { exposure.insert(.writable) }
        var folder = String(cString: real)[...]
        while let slash = folder.lastIndex(of: "/"), !exposure.isEmpty {
            folder = folder[..<slash]
            let isOpen =
                stat(folder.isEmpty ? "/" : String(folder), &facts) == 0
                && facts.st_mode & S_IXOTH != 0
            if !isOpen { return [] }
        }
        return exposure
    }

    package static func readAll(_ path: String, limit: Int = FileAccess.limitBytes) throws(Failure)
        -> [UInt8]
    {
        let file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard file >= 0 else { throw Failure(errno) }
        defer { _ = close(file) }
        var facts = stat()
        guard fstat(file, &facts) == 0 else { throw Failure(errno) }
        let shape = facts.st_mode & S_IFMT
        guard shape == S_IFREG || shape == S_IFIFO || shape == S_IFCHR else { throw .notAFile }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = Glibc.read(file, &chunk, chunk.count)
            if count < 0 {
                if errno == EINTR { continue }
                throw Failure(errno)
            }
            if count == 0 { return bytes }
            bytes += chunk[0..<count]
            guard bytes.count <= limit else { throw .tooLarge }
        }
    }
}

extension FileAccess.Failure {
    fileprivate init(_ code: Int32) {
        self =
            switch code {
            case ENOENT, ENOTDIR: .missing
            case EACCES, EPERM: .notPermitted
            case EISDIR: .notAFile
            case _: .other(code: code)
            }
    }
}
