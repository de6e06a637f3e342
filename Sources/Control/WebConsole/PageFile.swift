// PageFile.swift - the files of the console, which the build embeds in the program.
//
// A target of its own, so that only a change of the console compiles them again.
// See       Docs/Internals/Access.md#console.

package struct PageFile: Sendable {
    package let path: String
    package let type: String
    package let bytes: [UInt8]

    private static let types = [
        "html": "text/html; charset=utf-8", "css": "text/css; charset=utf-8",
        "js": "text/javascript; charset=utf-8", "svg": "image/svg+xml",
    ]

    /// Each file of the folder `Files`, under its own path.
    package static let all: [PageFile] = embeddedFiles.map { name, text in
        let ending = String(name.split(separator: ".").last ?? "")
        return PageFile(
            path: name == "index.html" ? "/" : "/\(name)", type: Self.types[ending] ?? "text/plain",
            bytes: Array(text.utf8))
    }
}
