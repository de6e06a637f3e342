// PageFile.swift - the files of the console, which the build embeds in the program.
//
// The web console needs no separate installation. A build plug-in turns each file of the folder
// `Files` into a string, and this type adds its URL path and content type. For example,
// `core/main.js` is served as `/core/main.js`, and `index.html` as `/`.
//
// The console is a separate target, so its files are compiled again only when they change.
//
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
