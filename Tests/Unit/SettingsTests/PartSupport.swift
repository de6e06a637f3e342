import Settings
import SettingsFiles

/// Files in memory, with the folder /etc/posthouse.d.
func machine(_ texts: [String: String]) -> FileAccess {
    var files = memory(usualFiles.merging(texts) { $1 })
    let folder = "/etc/posthouse.d"
    files.list = { path in
        texts.keys.filter { path == folder && $0.hasPrefix(folder) }
            .map { String($0.dropFirst(folder.count + 1)) }
    }
    return files
}

/// What the cluster stores for `config apply`.
func stored(
    _ text: String, _ files: [String: String] = [:], over current: SettingsBundle? = nil
) throws -> SettingsBundle {
    let files = machine(files.merging(["/ops/all.toml": text]) { $1 })
    let sent = try SettingsBundle.read("/ops/all.toml", files: files).bundle
    return try SettingsBundle(encoded: sent.encoded).completed(from: current)
}

/// A node's file; `more` follows from line 4 on.
func nodeFile(_ more: String) -> String {
    "[node]\nname = 'a'\nhostname = 'relay.example.com'\n" + more
}

/// A node's files, as it would submit them.
func submission(_ own: String, _ files: [String: String] = [:]) throws -> FileProposal {
    let files = machine(files.merging(["/etc/own.toml": nodeFile(own)]) { $1 })
    return FileProposal(try NodeFiles("/etc/own.toml", files))
}

/// The version after a submission, as other nodes read it.
func submitted(_ files: FileProposal, over present: SettingsBundle?) throws -> SettingsBundle {
    let bundle = try files.checked(over: present ?? SettingsBundle(), version: nil).bundle
    return try SettingsBundle(encoded: bundle.encoded)
}

/// The settings of a node once its files apply. A node without shared entries changes nothing.
func combined(
    _ own: String, _ files: [String: String] = [:], over bundle: SettingsBundle?,
    version: UInt64? = 7
) throws -> CombinedSettings {
    let node = try submission(own, files)
    let next = node.inputs.isEmpty ? bundle : try submitted(node, over: bundle)
    return try CombinedSettings(node.files, over: next ?? SettingsBundle(), version: version)
}

func adopted(
    _ own: String, _ files: [String: String] = [:], over current: SettingsBundle? = nil
) throws -> SettingsBundle.Draft {
    let files = try submission(own, files)
    return try submitted(files, over: current).adopting(files)
}

/// The faults as the operator sees them; "" if there are none.
func refusal(_ body: () throws -> Any) -> String {
    do {
        _ = try body()
        return ""
    } catch {
        return "\(error)"
    }
}

let anyListener = "[[listener]]\naddress = '0.0.0.0:25'\n"
let tlsListener = anyListener + "tls = 'starttls'\ncertificate = '/c.pem'\nkey = '/c.key'\n"

func route(_ domain: String, _ more: String = "") -> String {
    "[[route]]\ndomains = ['\(domain)']\nvia = 'smtps://\(domain)'\n" + more
}

func signedInRoute(_ domain: String, password: String) -> String {
    route(domain, "user = 'jo'\npassword = '\(password)'\n")
}
