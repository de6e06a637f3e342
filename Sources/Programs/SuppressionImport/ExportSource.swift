// ExportSource.swift - the bytes of a file or of standard input, piece by piece.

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
    }

    deinit { if let file { close(file) } }

    /// How much of the whole these bytes are; nil if the size is not known.
    func share(ofBytes count: Int) -> Double? {
        self.sizeBytes.map { Double(count) / Double($0) }
    }

    /// Empty at the end.
    func read() throws(CommandFailure) -> [UInt8] {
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
