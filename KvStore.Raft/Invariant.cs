using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace KvStore.Raft;

/// <summary>What the protocol promises is not so. The node must stop: to go on would spread the damage.</summary>
public sealed class InvariantViolationException(string message) : Exception(message);

/// <summary>Checks that stay on in production.</summary>
public static class Invariant
{
    /// <summary>Throws when a promise is broken.</summary>
    /// <param name="message">
    /// An interpolated string: it is put together when it is needed, and not for every entry.
    /// </param>
    public static void Check(
        [DoesNotReturnIf(false)] bool holds, [InterpolatedStringHandlerArgument(nameof(holds))] ref Message message)
    {
        if (!holds)
        {
            throw new InvariantViolationException(message.ToStringAndClear());
        }
    }

    /// <summary>The text, which is put together only when the promise is broken.</summary>
    [InterpolatedStringHandler]
    public ref struct Message
    {
        private DefaultInterpolatedStringHandler _text;

        public Message(int literalLength, int formattedCount, bool holds, out bool isNeeded)
        {
            isNeeded = !holds;
            _text = isNeeded ? new DefaultInterpolatedStringHandler(literalLength, formattedCount) : default;
        }

        public void AppendLiteral(string text) => _text.AppendLiteral(text);

        public void AppendFormatted<T>(T value) => _text.AppendFormatted(value);

        public string ToStringAndClear() => _text.ToStringAndClear();
    }
}
