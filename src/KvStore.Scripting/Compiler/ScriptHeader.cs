using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Scripting;

/// <summary>
/// Parses the shebang line of a script (<c>#!lua flags=no-writes</c>) or a library (<c>#!lua name=shop</c>).
/// </summary>
internal static class ScriptHeader
{
    /// <summary>The flag that declares that a script or function does not write.</summary>
    public const string ReadOnlyFlag = "no-writes";

    /// <summary>The flag that lets a script or function use a part of the overdraft of the quota.</summary>
    public const string AllowOomFlag = "allow-oom";

    /// <summary>The error for a name that fails <see cref="IsValidName"/>, without an error code.</summary>
    public const string InvalidNameError =
        "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

    /// <summary>
    /// The flags that Redis accepts. The last two concern only shards, and <c>allow-stale</c> a state that a node
    /// does not have.
    /// </summary>
    public static readonly string[] KnownFlags =
        [ReadOnlyFlag, AllowOomFlag, "allow-stale", "no-cluster", "allow-cross-slot-keys"];

    /// <summary>Returns a script's flags. A script without a shebang line has none.</summary>
    /// <exception cref="CommandException">The shebang line is invalid.</exception>
    public static string[] ParseFlags(ReadOnlySpan<byte> source)
    {
        const string Option = "flags=";
        if (SplitShebang(source, "script shebang") is not { } words)
        {
            return [];
        }

        CommandException.ThrowIf(
            words is not ["lua", ..], $"ERR Unexpected engine in script shebang: #!{words.FirstOrDefault()}");
        var unknownOption = FindOptionOtherThan(Option, words);
        CommandException.ThrowIf(unknownOption is not null, $"ERR Unknown lua shebang option: {unknownOption}");

        string[] flags = [.. words.Skip(1).SelectMany(static word => word[Option.Length..].Split(','))];
        var unknownFlag = flags.FirstOrDefault(static flag => !KnownFlags.Contains(flag));
        CommandException.ThrowIf(unknownFlag is not null, $"ERR Unexpected flag in script shebang: {unknownFlag}");
        return flags;
    }

    /// <exception cref="CommandException">The shebang line is missing or invalid.</exception>
    public static string ParseLibraryName(ReadOnlySpan<byte> source)
    {
        const string Option = "name=";
        var words = SplitShebang(source, "library metadata")
            ?? throw new CommandException("ERR Missing library metadata");
        var engine = words.FirstOrDefault() ?? "";
        CommandException.ThrowIf(
            !engine.Equals("lua", StringComparison.OrdinalIgnoreCase), $"ERR Engine '{engine}' not found");
        var unknownOption = FindOptionOtherThan(Option, words);
        CommandException.ThrowIf(unknownOption is not null, $"ERR Invalid metadata value given: {unknownOption}");
        CommandException.ThrowIf(
            words.Length > 2, "ERR Invalid metadata value, name argument was given multiple times");
        CommandException.ThrowIf(words.Length < 2, "ERR Library name was not given");

        var name = words[1][Option.Length..];
        if (name is ['"', .., '"'] or ['\'', .., '\''])
        {
            name = name[1..^1];
        }

        CommandException.ThrowIf(!IsValidName(name), $"ERR {InvalidNameError}");
        return name;
    }

    /// <summary>Whether a library or a function may have this name.</summary>
    public static bool IsValidName(string name) =>
        name.Length > 0 && name.All(static c => char.IsAsciiLetterOrDigit(c) || c == '_');

    /// <summary>Returns the engine name followed by the options, or null if there is no shebang line.</summary>
    /// <remarks>The line is limited because it is split, and errors repeat its words.</remarks>
    private static string[]? SplitShebang(ReadOnlySpan<byte> source, string subject)
    {
        if (!source.StartsWith("#!"u8))
        {
            return null;
        }

        var line = source.IndexOf((byte)'\n') is >= 0 and var end ? source[..end] : source;
        CommandException.ThrowIf(
            line.Length > Limits.MaxKeyBytes,
            $"ERR Invalid {subject}: its line is longer than {Limits.MaxKeyBytes} bytes");
        CommandException.ThrowIf(line.Length == source.Length, $"ERR Invalid {subject}");
        return Encoding.Latin1.GetString(line["#!".Length..])
            .Split(' ', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
    }

    private static string? FindOptionOtherThan(string prefix, string[] words) =>
        words.Skip(1).FirstOrDefault(word => !word.StartsWith(prefix, StringComparison.Ordinal));
}
