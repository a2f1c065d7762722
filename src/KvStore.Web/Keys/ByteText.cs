using System.Buffers;
using System.Text.RegularExpressions;
using KvStore.Client;

namespace KvStore.Web.Keys;

/// <summary>
/// Converts any bytes to text that can be edited, and back. Bytes that are not visible UTF-8 appear as <c>\xNN</c>.
/// There is no other escape sequence. A backslash before an <c>x</c> appears as <c>\x5c</c>. Ordinary text can look
/// like an escape (<c>bin\x64</c>), so what a user types is parsed only if the user means it that way.
/// </summary>
internal static partial class ByteText
{
    /// <param name="isMultiline">Whether line feeds and tabs stay as they are.</param>
    public static string Format(ReadOnlySpan<byte> bytes, bool isMultiline = false)
    {
        var text = new StringBuilder();
        while (!bytes.IsEmpty)
        {
            if (TryReadVisible(bytes, isMultiline, out var rune, out var length) && !bytes.StartsWith(@"\x"u8))
            {
                text.Append(rune);
            }
            else
            {
                foreach (var next in bytes[..length])
                {
                    text.Append(CultureInfo.InvariantCulture, $@"\x{next:x2}");
                }
            }

            bytes = bytes[length..];
        }

        return text.ToString();
    }

    /// <summary>Returns whether the bytes can be edited in a text area without any escapes.</summary>
    public static bool IsText(ReadOnlySpan<byte> bytes)
    {
        while (TryReadVisible(bytes, isMultiline: true, out _, out var length))
        {
            bytes = bytes[length..];
        }

        return bytes.IsEmpty;
    }

    /// <summary>Formats the first bytes of a name, and an ellipsis if there are more.</summary>
    public static string Preview(ReadOnlySpan<byte> bytes, int maxBytes = 120) => bytes.IsEmpty
        ? "(empty)"
        : Format(Utf8Prefix.Take(bytes, maxBytes)) + (bytes.Length > maxBytes ? "…" : "");

    /// <summary>Like <see cref="Preview"/>, for a value. One that is all text appears exactly as it is.</summary>
    public static string Display(ReadOnlySpan<byte> bytes, int maxBytes = int.MaxValue)
    {
        var start = Utf8Prefix.Take(bytes, maxBytes);
        var text = IsText(start) ? Encoding.UTF8.GetString(start) : Format(start, isMultiline: true);
        return bytes.IsEmpty ? "(empty)" : text + (bytes.Length > maxBytes ? "…" : "");
    }

    /// <summary>The inverse of <see cref="Format"/>. Any text is valid.</summary>
    public static byte[] Parse(string text) =>
    [
        .. EscapedByteRegex().Split(text)
            .SelectMany((piece, i) => i % 2 == 0 ? Encoding.UTF8.GetBytes(piece) : Convert.FromHexString(piece)),
    ];

    private static bool TryReadVisible(ReadOnlySpan<byte> bytes, bool isMultiline, out Rune rune, out int length)
    {
        var isValid = Rune.DecodeFromUtf8(bytes, out rune, out length) == OperationStatus.Done;
        var isInvisible = Rune.GetUnicodeCategory(rune) is UnicodeCategory.Control or UnicodeCategory.Format;

        // Joiners and tags are parts of emoji, and of words in some scripts.
        var isJoining = rune.Value is 0x200C or 0x200D ? bytes[length..] is [>= 0x80, ..] : rune.Plane == 14;
        return isValid && (!isInvisible || isJoining || (isMultiline && rune.Value is '\n' or '\t'));
    }

    [GeneratedRegex(@"\\x([0-9a-fA-F]{2})")]
    private static partial Regex EscapedByteRegex();
}
