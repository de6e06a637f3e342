// CheckSecrets.swift - checks certificates, keys, passwords and tokens: present, readable, paired.

import Primitives

extension Check {
    mutating func admin(_ admin: inout Settings.Admin) {
        self.certificate(
            at: "admin", name: "admin", certificate: admin.certificate, key: admin.key,
            neededBy: nil)
        // A token is ASCII, so no invisible character can be a part of it.
        if !admin.tokenFile.isEmpty,
            let token = self.secret(admin.tokenFile, "admin.token_file", edges: .text)
        {
            let isPlain = token.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F }
            if token.utf8.count < 16 || !isPlain {
                let what = SavedText.flaw(in: token)?.what ?? "is too easy to guess"
                self.fault(
                    "admin.token_file", "the token in \(admin.tokenFile) \(what)",
                    "use 16 printable characters or more, e.g. openssl rand -hex 32")
            }
            admin.token = token
        }
    }

    /// A certificate and its key: both or none, and readable. `neededBy`: nil if none is fine.
    mutating func certificate(
        at path: String, name: String, certificate: String, key: String, neededBy: String?
    ) {
        if certificate.isEmpty && key.isEmpty {
            guard let neededBy else { return }
            self.fault(
                "\(path).tls", "\(name): \(neededBy) needs certificate and key",
                "add certificate and key")
            return
        }
        if certificate.isEmpty {
            self.fault("\(path).key", "\(name): key without certificate", "add certificate")
        } else {
            self.pem(certificate, "\(path).certificate", holds: "CERTIFICATE")
        }
        if key.isEmpty {
            self.fault("\(path).certificate", "\(name): certificate without key", "add key")
        } else {
            self.pem(key, "\(path).key", holds: "PRIVATE KEY")
        }
    }

    /// A PEM file with at least one block whose label ends in `label` (RFC 7468 §3).
    mutating func pem(_ file: String, _ path: String, holds label: String) {
        guard let saved = self.file(file, path) else { return }
        // OpenSSL reads the file itself. It skips the mark of UTF-8, but knows no UTF-16.
        let bytes = Array(saved.trimmingPrefix([0xEF, 0xBB, 0xBF]))
        guard SavedText.isPlain(bytes) else {
            return self.fault(path, "\(file) is saved as UTF-16", "save the file as UTF-8")
        }
        let found = bytes.split(separator: 10).contains { line in
            line.starts(with: "-----BEGIN ".utf8)
                && String(decoding: line, as: UTF8.self).contains("\(label)-----")
        }
        self.warnOfSkippedBlocks(in: saved, of: file)
        if found { return }
        // A SEQUENCE with its length in two bytes: DER, which Windows calls .cer, .crt or .pfx.
        if bytes.starts(with: [0x30, 0x82]) {
            self.fault(
                path, "\(file) is in binary form (DER or PKCS #12), not in PEM form",
                "convert it with openssl x509, pkey or pkcs12")
        } else if bytes.firstRange(of: "\(label)-----".utf8) != nil {
            self.fault(
                path, "\(file) holds no \(label) in PEM form",
                "remove whatever stands before -----BEGIN on its line")
        } else {
            self.fault(path, "\(file) holds no \(label) in PEM form", "name a PEM file")
        }
    }

    /// OpenSSL silently skips a block whose first line does not begin with the dashes. It accepts a
    /// byte-order mark only at the start of the file, or directly after the end of another block.
    private mutating func warnOfSkippedBlocks(in bytes: [UInt8], of file: String) {
        var acceptsMark = true
        for line in SavedText.lines(of: SavedText.readLeniently(bytes)) {
            defer { acceptsMark = line.text.hasPrefix("-----END ") }
            guard let margin = line.margin, line.text.hasPrefix("-----BEGIN "),
                margin != "\u{FEFF}" || !acceptsMark
            else { continue }
            return self.warnings.append(
                Place(of: line, in: file).fault(
                    "this certificate or key is skipped, because its first line begins with a "
                        + "blank or an invisible character", "remove the indentation of its lines"))
        }
    }

    /// The one value in a file that holds a secret.
    mutating func secret(
        _ file: String, _ path: String, edges: SavedText.Edges = .secret
    ) -> String? {
        self.files.noteSecret(file)
        guard let text = self.text(file, path) else { return nil }
        guard let line = SavedText.entries(of: text, edges: edges).first else {
            self.fault(path, "\(file) is empty", "put the secret there")
            return nil
        }
        if let flaw = SavedText.flaw(in: line.text) {
            self.warnings.append(
                Place(of: line, in: file).fault("the secret \(flaw.what)", flaw.remedy))
        }
        return line.text
    }

    /// Reads a text file, whichever encoding marks and line ends the editor used.
    mutating func text(_ file: String, _ path: String) -> String? {
        guard let bytes = self.file(file, path) else { return nil }
        do {
            return try SavedText.read(bytes)
        } catch {
            self.fault(path, "\(file):\(error.line): \(error.what)", "save the file as UTF-8")
            return nil
        }
    }

    /// Reads a file meant for a library, which would treat a byte-order mark as part of line 1.
    mutating func plainFile(_ file: String, _ path: String) -> [UInt8]? {
        guard let bytes = self.file(file, path) else { return nil }
        if !SavedText.isPlain(bytes) {
            self.fault(
                path, "\(file):1: a byte-order mark, or UTF-16",
                "save the file as UTF-8 without a mark (BOM)")
            return nil
        }
        return bytes
    }

    mutating func file(_ file: String, _ path: String) -> [UInt8]? {
        guard !self.tokenFiles.contains(file) || path.hasPrefix("key[") else {
            self.fault(path, "\(file) is the token_file of a [[key]]", "name another file")
            return nil
        }
        do {
            return try self.files.read(file)
        } catch {
            if error == .missing, self.files.optionalPaths.contains(file) { return nil }
            self.fault(path, "\(file) \(error.text)", error.remedy)
            return nil
        }
    }
}
