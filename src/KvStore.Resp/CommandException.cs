namespace KvStore.Resp;

/// <summary>Aborts a command with an error reply. The constants are Redis's own error texts.</summary>
/// <param name="text">The full error, starting with a code such as <c>ERR</c>.</param>
public sealed class CommandException(string text = CommandException.Syntax) : Exception(text)
{
    /// <summary>The error for an unknown, missing or misplaced option.</summary>
    public const string Syntax = "ERR syntax error";

    /// <summary>The error for an argument that is not a 64-bit integer.</summary>
    public const string NotAnInteger = "ERR value is not an integer or out of range";

    /// <summary>The error for a negative number where none is allowed.</summary>
    public const string NotPositive = "ERR value is out of range, must be positive";

    /// <summary>The error for a <c>numkeys</c> below 1.</summary>
    public const string InvalidNumKeys = "ERR numkeys should be greater than 0";

    /// <summary>The error for a <c>COUNT</c> below 1.</summary>
    public const string InvalidCount = "ERR count should be greater than 0";

    /// <summary>The error for an argument that is not a floating-point number.</summary>
    public const string NotAFloat = "ERR value is not a valid float";

    /// <summary>The error for a key that holds another data type than the command needs.</summary>
    public const string WrongType = "WRONGTYPE Operation against a key holding the wrong kind of value";

    /// <summary>The error for a serialized value with an invalid footer.</summary>
    public const string BadPayload = "ERR DUMP payload version or checksum are wrong";

    /// <summary>The error reply to send to the client.</summary>
    public Reply Reply => Reply.Error(Message);

    /// <summary>Formats the error for an exceeded limit, which names both the size and the limit.</summary>
    /// <param name="problem">The start of the error, such as <c>ERR too many keys</c>.</param>
    /// <param name="unit">What is counted, in the plural.</param>
    public static string DescribeLimit(string problem, long size, long limit, string unit = "bytes") =>
        $"{problem}: {size} {unit}, and the limit is {limit}";

    /// <summary>Formats the error for a value that is longer than a limit, in bytes.</summary>
    public static string DescribeValueTooLong(long length, long limit) =>
        DescribeLimit("ERR string exceeds maximum allowed size (proto-max-bulk-len)", length, limit);

    /// <summary>Formats Redis's "wrong number of arguments" error for a request.</summary>
    public static string DescribeWrongArity(Arguments request) =>
        $"ERR wrong number of arguments for '{request.GetString(0).ToLowerInvariant()}' command";

    /// <summary>Throws the error of <see cref="DescribeLimit"/> if a size exceeds its limit.</summary>
    public static void ThrowIfOverLimit(string problem, long size, long limit, string unit = "bytes")
    {
        if (size > limit)
        {
            throw new CommandException(DescribeLimit(problem, size, limit, unit));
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

    /// <summary>Throws Redis's "wrong number of arguments" error for a request if a condition is true.</summary>
    public static void ThrowIfWrongArity(bool condition, Arguments request)
    {
        if (condition)
        {
            throw new CommandException(DescribeWrongArity(request));
        }
    }
}
