using KvStore.Storage;

namespace KvStore.Resp;

/// <summary>Ends a command with an error.</summary>
/// <param name="text">Begins with a word that clients know it by, such as <c>ERR</c>.</param>
internal sealed class CommandException(string text = CommandException.Syntax) : Exception(text)
{
    public const string Syntax = "ERR syntax error";
    public const string NotAnInteger = "ERR value is not an integer or out of range";
    public const string NotPositive = "ERR value is out of range, must be positive";
    public const string InvalidNumKeys = "ERR numkeys should be greater than 0";
    public const string InvalidCount = "ERR count should be greater than 0";
    public const string NotAFloat = "ERR value is not a valid float";
    public const string WrongType = "WRONGTYPE Operation against a key holding the wrong kind of value";
    public const string BadPayload = "ERR DUMP payload version or checksum are wrong";
    public const string StringTooLong = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";

    private static readonly string InvalidKey =
        $"ERR a key is text in UTF-8 without U+0000, of 1 to {Limits.MaxKeyBytes} bytes";

    public Reply Reply => Reply.Error(Message);

    public static void ThrowIf(bool condition, string text = Syntax)
    {
        if (condition)
        {
            throw new CommandException(text);
        }
    }

    public static void ThrowIfInvalidKey(ReadOnlySpan<byte> name) => ThrowIf(!Limits.IsValidKey(name), InvalidKey);

    public static void ThrowIfWrongArity(bool condition, Arguments request)
    {
        if (condition)
        {
            throw new CommandException(
                $"ERR wrong number of arguments for '{request.GetString(0).ToLowerInvariant()}' command");
        }
    }
}
