// ReadFiles.swift - the files of one reading of the settings, as they were then.
//
// Why       a new secret is checked by reading the settings again from this record. So every secret
//           gets its usual checks, and no edit of another file takes effect with it.

import Settings
import SettingsFiles
import Synchronization

final class ReadFiles: Sendable {
    typealias Content = Result<[UInt8], FileAccess.Failure>

    private struct State {
        var contents: [String: Content] = [:]
        var folders: [String: Result<[String], FileAccess.Failure>] = [:]
        var secretPaths: Set<String> = []
    }

    private let state = Mutex(State())

    /// Asks the system only for what the record lacks.
    var access: FileAccess {
        var access = FileAccess.system
        access.read = { path throws(FileAccess.Failure) in
            let content = self.state.withLock { $0.contents[path] } ?? Self.read(path)
            self.state.withLock { $0.contents[path] = content }
            return try content.get()
        }
        access.list = { path throws(FileAccess.Failure) in
            let names = self.state.withLock { $0.folders[path] } ?? Self.list(path)
            self.state.withLock { $0.folders[path] = names }
            return try names.get()
        }
        access.noteSecret = { path in
            // A pipe gives its secret only once.
            guard FileAccess.isRegular(path) else { return }
            self.state.withLock { _ = $0.secretPaths.insert(path) }
        }
        return access
    }

    /// The node's own files that hold a secret, sorted by path.
    var secrets: [(path: String, content: Content)] {
        let state = self.state.withLock { $0 }
        return state.secretPaths.sorted().compactMap { path in
            state.contents[path].map { (path: path, content: $0) }
        }
    }

    func forgetSecrets() { self.state.withLock { $0.secretPaths = [] } }

    /// Whether the system would now give the same answers. A pipe is not read again.
    var areUnchanged: Bool {
        let state = self.state.withLock { $0 }
        return state.folders.allSatisfy { Self.list($0.key) == $0.value }
            && state.contents.allSatisfy { path, content in
                guard FileAccess.isRegular(path), case .success(let old) = content,
                    case .success(let new) = Self.read(path)
                else { return false }
                return old.isSame(as: new)
            }
    }

    func replacing(_ contents: [(path: String, content: Content)]) -> ReadFiles {
        let state = self.state.withLock { $0 }
        let copy = ReadFiles()
        copy.state.withLock {
            $0 = state
            for (path, content) in contents { $0.contents[path] = content }
        }
        return copy
    }

    static func read(_ path: String) -> Content {
        do { return .success(try FileAccess.system.read(path)) } catch { return .failure(error) }
    }

    private static func list(_ path: String) -> Result<[String], FileAccess.Failure> {
        do { return .success(try FileAccess.system.list(path)) } catch { return .failure(error) }
    }
}
