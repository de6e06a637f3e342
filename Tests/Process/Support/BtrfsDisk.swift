// BtrfsDisk.swift - a btrfs in a sparse file; needs root.

import Foundation

final class BtrfsDisk {
    let path: String
    private let image: String

    init(megabytes: Int) throws {
        let name = "\(NSTemporaryDirectory())/posthouse-btrfs-\(UUID().uuidString)"
        (self.path, self.image) = (name, name + ".image")
        try FileManager.default.createDirectory(
            atPath: self.path, withIntermediateDirectories: false)
        for (tool, arguments) in [
            ("truncate", ["-s", "\(megabytes)M", self.image]),
            ("mkfs.btrfs", ["-q", self.image]),
            ("mount", ["-o", "loop", self.image, self.path]),
        ] {
            let ended = try run(tool, arguments)
            guard ended.status == 0 else { throw Failure("\(tool): \(ended.errorText)") }
        }
    }

    deinit {
        do {
            try run("umount", ["-l", self.path])
            try FileManager.default.removeItem(atPath: self.path)
            try FileManager.default.removeItem(atPath: self.image)
        } catch {
            print("cannot remove \(self.path): \(error)")
        }
    }
}
