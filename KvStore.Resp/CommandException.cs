using KvStore.Storage;

namespace KvStore.Resp;

/// <summary>Ends a command with an error.</summary>
/// <param name="text">Begins with a word that clients know it by, such as <c>ERR</c>.</param>
internal sealed class CommandException(string text = CommandException.Syntax) : Exception(text)
{
    public const string Syntax = "ERR syntax error";
    public const string NoInteger = "ERR value is not an integer or out of range";
    public const string NotPositive = "ERR value is out of range, must be positive";
    public const string NoKeys = "ERR numkeys should be greater than 0";
    public const string NoCount = "ERR count should be greater than 0";
    public const string NoFloat = "ERR value is not a valid float";
    public const string WrongKind = "WRONGTYPE Operation against a key holding the wrong kind of value";
    public const string BadPayload = "ERR DUMP payload version or checksum are wrong";
    public const string TooLong = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";

    private static readonly string NoKey = $"ERR a key is text in UTF-8 without U+0000, of 1 to {Limits.KeyBytesMax} bytes";

    public Reply Reply => Reply.Error(Message);

    public static void ThrowIf(bool isWrong, string text = Syntax)
    {
        if (isWrong)
        {
            throw new CommandException(text);
        }
    }

    public static void ThrowIfNoKey(ReadOnlySpan<byte> name) => ThrowIf(!Limits.IsKey(name), NoKey);

    public static void ThrowIfMiscounted(bool isWrong, Arguments request)
    {
        if (isWrong)
        {
            throw new CommandException($"ERR wrong number of arguments for '{request.Text(0).ToLowerInvariant()}' command");
        }
    }
}
