using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>Applies the store's <see cref="Limits"/> to the arguments of requests.</summary>
public static class ArgumentLimits
{
    /// <summary>The limits with which a client's requests are parsed.</summary>
    public static RequestLimits ForRequests { get; } =
        new(Limits.LargeBytes, Limits.MaxValueBytes, Limits.MaxRequestBytes);

    /// <summary>Throws if a string or an element is longer than <see cref="Limits.MaxValueBytes"/>.</summary>
    public static void ThrowIfValueTooLong(long length)
    {
        if (length > Limits.MaxValueBytes)
        {
            throw new CommandException(CommandException.DescribeValueTooLong(length, Limits.MaxValueBytes));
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

    /// <summary>Parses <c>numkeys key [key ...]</c>.</summary>
    /// <param name="countIndex">The index of <c>numkeys</c>.</param>
    /// <param name="invalidCountError">The error reply if <c>numkeys</c> is not a positive integer.</param>
    /// <param name="tooManyError">The error reply if the request has fewer keys than <c>numkeys</c>.</param>
    /// <param name="step">The distance between keys, such as 2 for key-value pairs.</param>
    /// <exception cref="CommandException">The count or one of the keys is invalid.</exception>
    public static ReadOnlyMemory<byte>[] GetKeys(
        this Arguments request,
        int countIndex,
        string invalidCountError,
        string tooManyError = CommandException.Syntax,
        int step = 1)
    {
        var keyCount = request.GetInteger(countIndex, invalidCountError, min: 1);
        CommandException.ThrowIf(keyCount > (request.Count - countIndex - 1) / step, tooManyError);
        var keys = new ReadOnlyMemory<byte>[keyCount];
        for (var i = 0; i < keys.Length; i++)
        {
            keys[i] = request[countIndex + 1 + (i * step)];
            ThrowIfInvalidKey(keys[i].Span);
        }

        return keys;
    }
}
