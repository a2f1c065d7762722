using KvStore.Storage;

namespace KvStore.Resp;

/// <summary>Aborts a command with an error reply. The constants are Redis's own error texts.</summary>
/// <param name="text">The full error, starting with a code such as <c>ERR</c>.</param>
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

    /// <summary>The error reply to send to the client.</summary>
    public Reply Reply => Reply.Error(Message);

    /// <summary>Formats the error for an exceeded limit, which names both the size and the limit.</summary>
    /// <param name="problem">The start of the error, such as <c>ERR too many keys</c>.</param>
    /// <param name="unit">What is counted, in the plural.</param>
    public static string DescribeLimit(string problem, long size, long limit, string unit = "bytes") =>
        $"{problem}: {size} {unit}, and the limit is {limit}";

    /// <summary>Formats the error for a value that is longer than <see cref="Limits.MaxValueBytes"/>.</summary>
    public static string DescribeValueTooLong(long length) =>
        DescribeLimit("ERR string exceeds maximum allowed size (proto-max-bulk-len)", length, Limits.MaxValueBytes);

    /// <summary>Throws the error of <see cref="DescribeLimit"/> if a size exceeds its limit.</summary>
    public static void ThrowIfOverLimit(string problem, long size, long limit, string unit = "bytes")
    {
        if (size > limit)
        {
            throw new CommandException(DescribeLimit(problem, size, limit, unit));
        }
    }

    /// <summary>Throws if a string or an element is longer than <see cref="Limits.MaxValueBytes"/>.</summary>
    public static void ThrowIfValueTooLong(long length)
    {
        if (length > Limits.MaxValueBytes)
        {
            throw new CommandException(DescribeValueTooLong(length));
        }
    }

    /// <summary>Throws the given error, by default a syntax error, if a condition is true.</summary>
    public static void ThrowIf(bool condition, string text = Syntax)
    {
        if (condition)
        {
            throw new CommandException(text);
        }
    }

    /// <summary>Throws if a key is longer than <see cref="Limits.MaxKeyBytes"/>.</summary>
    public static void ThrowIfInvalidKey(ReadOnlySpan<byte> key)
    {
        if (key.Length > Limits.MaxKeyBytes)
        {
            throw new CommandException(
                $"ERR a key can have at most {Limits.MaxKeyBytes} bytes, but this one has {key.Length}");
        }
    }

    /// <summary>Throws Redis's "wrong number of arguments" error for a request if a condition is true.</summary>
    public static void ThrowIfWrongArity(bool condition, Arguments request)
    {
        if (condition)
        {
            var name = request.GetString(0).ToLowerInvariant();
            throw new CommandException($"ERR wrong number of arguments for '{name}' command");
        }
    }
}
