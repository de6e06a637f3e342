// KnownClientsFile.swift - keeps a node's known clients over a restart.
//
// Why       bad settings usually come with a restart, and the clients that they shut out must not
//           pass for strangers then.
// Durable   overwritten without a sync, and no failure stops the node: only the status needs it.

import Logging
import NodeAPI
import Primitives
import Storage

final class KnownClientsFile: Sendable {
    private static let interval = Duration.seconds(10)
    /// A disk that hangs delays the shutdown by this much.
    private static let lastWriteMax = Duration.seconds(2)
    private static let bytesMax = 8 << 20

    private enum Phase { case running, stopping, stopped }

    private let path: String
    private let meter: IntakeMeter
    private let logger: Logger
    private let files = DiskFiles()
    private let phase = Monitor(Phase.running)

    /// Reads the file, and starts the thread that writes it.
    init(in directory: String, meter: IntakeMeter, logger: Logger) {
        self.path = directory + "/clients"
        self.meter = meter
        self.logger = logger
        do {
            if let bytes = try self.files.contents(self.path, limit: Self.bytesMax) {
                try meter.restore(bytes)
            }
        } catch {
            logger.notice("the known clients cannot be read", metadata: ["cause": "\(error)"])
        }
        _ = StorageThread("clients") { self.run() }
    }

    func stop() {
        self.enter(.stopping)
        _ = self.reaches(.stopped, within: Self.lastWriteMax)
    }

    private func enter(_ phase: Phase) {
        self.phase.withLock { $0 = phase }
        self.phase.signal()
    }

    private func reaches(_ phase: Phase, within time: Duration) -> Bool {
        self.phase.wait(timeout: time) { $0 == phase ? phase : nil } != nil
    }

    private func run() {
        var isSaved = true
        while !self.reaches(.stopping, within: Self.interval) {
            isSaved = self.save(onlyNews: isSaved)
        }
        _ = self.save(onlyNews: false)
        self.enter(.stopped)
    }

    /// - Returns: false if it has failed.
    private func save(onlyNews: Bool) -> Bool {
        guard let bytes = self.meter.save(onlyNews: onlyNews) else { return true }
        do {
            let file = try self.files.open(self.path, .createIfMissing)
            defer { self.files.close(file) }
            try bytes.withUnsafeBytes { try self.files.writeAll(file, $0, at: 0) }
            try self.files.truncate(file, bytes: bytes.count)
            return true
        } catch {
            self.logger.debug("the known clients cannot be saved", metadata: ["cause": "\(error)"])
            return false
        }
    }
}
