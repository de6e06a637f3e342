// ExportSource.swift - the bytes of a file or of standard input, piece by piece.
//
// Gives     them twice. What comes through a pipe is kept for that in a file without a name.

package import CommandIO
import Glibc

package final class ExportSource {
    private static let pieceBytes = 64 << 10

    let name: String
    private let terminal: Terminal
    /// Nil for standard input.
    private let file: Int32?
    /// Nil for a pipe.
    private let sizeBytes: Int?
    /// What has been read, unless `file` can be read again.
    private var copy: Int32?
    private var hasEnded = false

    /// - Parameter path: `-` is standard input.
    package init(_ path: String, _ terminal: Terminal) throws(CommandFailure) {
        let file = path == "-" ? nil : open(path, O_RDONLY | O_CLOEXEC)
        if let file, file < 0 { throw Self.failure(path) }
        var status = stat()
        let isRegular =
            fstat(file ?? STDIN_FILENO, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
        self.sizeBytes = isRegular && status.st_size > 0 ? Int(status.st_size) : nil
        self.name = path
        self.terminal = terminal
        self.file = file
        if file == nil || !isRegular { self.copy = try Self.unnamedFile(terminal) }
    }

    deinit {
        if let file { close(file) }
        if let copy = self.copy { close(copy) }
    }

    private static func unnamedFile(_ terminal: Terminal) throws(CommandFailure) -> Int32 {
        // A container may have no other folder to write to than the last.
        for folder in [terminal.environment("TMPDIR") ?? "/tmp", "/dev/shm"] {
            var path = Array("\(folder)/posthouse-XXXXXX".utf8CString)
            let file = mkstemp(&path)
            guard file >= 0 else { continue }
            unlink(path)
            return file
        }
        throw Self.noRoom
    }

    private static var noRoom: CommandFailure {
        CommandFailure(.inputOutput, "there is no room for a copy of the input; set TMPDIR")
    }

    /// The next `read` gives the first piece again.
    func rewind() {
        if let kept = self.copy ?? self.file { lseek(kept, 0, SEEK_SET) }
    }

    /// How much of the whole these bytes are; nil if the size is not known.
    func share(ofBytes count: Int) -> Double? {
        self.sizeBytes.map { Double(count) / Double($0) }
    }

    /// Empty at the end.
    func read() throws(CommandFailure) -> [UInt8] {
        guard let kept = self.copy else { return try self.read(self.file) }
        let known = try self.read(kept)
        guard known.isEmpty, !self.hasEnded else { return known }
        let piece = try self.read(self.file)
        self.hasEnded = piece.isEmpty
        guard Glibc.write(kept, piece, piece.count) == piece.count else { throw Self.noRoom }
        return piece
    }

    private func read(_ file: Int32?) throws(CommandFailure) -> [UInt8] {
        guard let file else {
            guard let piece = self.terminal.readAvailable() else {
                throw CommandFailure(.inputOutput, "standard input cannot be read")
            }
            return piece
        }
        var piece = [UInt8](repeating: 0, count: Self.pieceBytes)
        while true {
            let count = Glibc.read(file, &piece, piece.count)
            if count >= 0 { return Array(piece[..<count]) }
            guard errno == EINTR else { throw Self.failure(self.name) }
        }
    }

    private static func failure(_ path: String) -> CommandFailure {
        let code = errno
        let status: ExitStatus =
            switch code {
            case ENOENT, ENOTDIR, EISDIR: .noSuchThing
            case EACCES, EPERM: .notPermitted
            case _: .inputOutput
            }
        return CommandFailure(status, "\(path): \(String(cString: strerror(code)).lowercased())")
    }
}
