using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace KvStore.Raft;

/// <summary>Assertions that stay enabled in release builds.</summary>
public static class Invariant
{
    /// <summary>Throws if <paramref name="condition"/> is false.</summary>
    /// <param name="message">
    /// An interpolated string that starts with the name of the guarantee. It is formatted only if the check fails.
    /// </param>
    /// <exception cref="InvariantViolationException">The condition is false.</exception>
    public static void Check(
        [DoesNotReturnIf(false)] bool condition,
        [InterpolatedStringHandlerArgument(nameof(condition))] ref MessageHandler message)
    {
        if (!condition)
        {
            throw new InvariantViolationException(message.ToStringAndClear());
        }
    }

    /// <summary>An interpolated string handler that skips formatting when the condition is true.</summary>
    [InterpolatedStringHandler]
    public ref struct MessageHandler
    {
        private DefaultInterpolatedStringHandler _text;

        /// <summary>Creates a handler, which the compiler fills only if the condition is false.</summary>
        public MessageHandler(int literalLength, int formattedCount, bool condition, out bool shouldAppend)
        {
            shouldAppend = !condition;
            _text = shouldAppend ? new DefaultInterpolatedStringHandler(literalLength, formattedCount) : default;
        }

        /// <summary>Appends a literal part of the message.</summary>
        public void AppendLiteral(string text) => _text.AppendLiteral(text);

        /// <summary>Appends an interpolated value.</summary>
        public void AppendFormatted<T>(T value) => _text.AppendFormatted(value);

        internal string ToStringAndClear() => _text.ToStringAndClear();
    }
}
