// MediaTypes.swift - the types of the files that people attach, by the ends of their names.
//
// Why       a system's own list differs between nodes, and a repeated request must give the same
//           message on each.

import Primitives

enum MediaTypes {
    static let unknown = "application/octet-stream"

    private static let office = "application/vnd.openxmlformats-officedocument."
    private static let open = "application/vnd.oasis.opendocument."
    private static let byExtension: [String: String] = [
        "7z": "application/x-7z-compressed", "avif": "image/avif", "bmp": "image/bmp",
        "css": "text/css", "csv": "text/csv", "doc": "application/msword",
        "docx": office + "wordprocessingml.document", "eml": "message/rfc822",
        "epub": "application/epub+zip", "gif": "image/gif", "gz": "application/gzip",
        "heic": "image/heic", "htm": "text/html", "html": "text/html", "ics": "text/calendar",
        "jpeg": "image/jpeg", "jpg": "image/jpeg", "json": "application/json",
        "log": "text/plain", "m4a": "audio/mp4", "md": "text/markdown", "mov": "video/quicktime",
        "mp3": "audio/mpeg", "mp4": "video/mp4", "odp": open + "presentation",
        "ods": open + "spreadsheet", "odt": open + "text", "ogg": "audio/ogg",
        "pdf": "application/pdf", "pkpass": "application/vnd.apple.pkpass", "png": "image/png",
        "ppt": "application/vnd.ms-powerpoint", "pptx": office + "presentationml.presentation",
        "rtf": "application/rtf", "svg": "image/svg+xml", "tar": "application/x-tar",
        "tif": "image/tiff", "tiff": "image/tiff", "tsv": "text/tab-separated-values",
        "txt": "text/plain", "vcf": "text/vcard", "wav": "audio/wav", "webm": "video/webm",
        "webp": "image/webp", "xls": "application/vnd.ms-excel",
        "xlsx": office + "spreadsheetml.sheet", "xml": "application/xml", "zip": "application/zip",
    ]
    /// The first bytes in base64. Pictures in a text often have no name.
    private static let byStart = [
        ("iVBORw0KGg", "image/png"), ("/9j/", "image/jpeg"), ("R0lGOD", "image/gif"),
        ("JVBERi", "application/pdf"),
    ]

    static func guess(_ filename: String, _ content: Base64Text) -> String {
        let end = filename.lastIndex(of: ".").map { filename[$0...].dropFirst().lowercased() }
        return end.flatMap { Self.byExtension[$0] }
            ?? Self.byStart.first { content.starts(with: $0.0) }?.1 ?? Self.unknown
    }
}
