using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.ExactlyOnce;

/// <summary>Keeps passwords out of receipts, which reach every disk and backup.</summary>
/// <remarks>
/// An error can quote a password that was sent in the wrong place. If the error follows from the request alone, a
/// receipt holds only its start, and a recovery completes it. Any other error that contains an argument is not logged,
/// unless its command <see cref="Command.TakesOnlyData"/>. A command whose reply can contain a password from elsewhere
/// sets <see cref="RelayedSession.IsReplySecret"/>.
/// </remarks>
internal static class ReceiptSecrets
{
    // An error may quote only the start of a long argument.
    private const int MaxComparedChars = 16;

    // The errors that follow from the request alone, and the start of each, which is all that a receipt holds. The
    // first match counts, so a start is listed before any that is a prefix of it.
    private static readonly (string Start, int MinArgumentCount, Func<Arguments, string> Describe)[] RequestErrors =
    [
        ("ERR unknown command", 1, CommandTable.DescribeUnknown),
        (
            "ERR unknown subcommand or wrong number of arguments",
            2,
            static request => Subcommand.TooManyArguments(request).Message),
        ("ERR unknown subcommand", 2, static request => Subcommand.Unknown(request).Message),
    ];

    // These quote at most the name of a command, whichever of their words an argument happens to be.
    private static readonly string[] HarmlessErrors = ["WRONGPASS ", "NOAUTH ", "ERR wrong number of arguments for "];

    /// <summary>Returns what a receipt may hold of an error, or null if it may hold nothing.</summary>
    /// <param name="command">The command that the request names, or null if it is unknown.</param>
    public static Reply? GetLoggableError(in Reply error, Command? command, Arguments request)
    {
        if (command is { TakesOnlyData: true })
        {
            return error;
        }

        var text = Encoding.UTF8.GetString(error.Text.Span);
        foreach (var (start, minArgumentCount, describe) in RequestErrors)
        {
            if (request.Count >= minArgumentCount
                && text.StartsWith(start, StringComparison.Ordinal)
                && error.Text.Span.SequenceEqual(Reply.Error(describe(request)).Text.Span))
            {
                return Reply.Error(start);
            }
        }

        if (Array.Exists(HarmlessErrors, start => text.StartsWith(start, StringComparison.Ordinal)))
        {
            return error;
        }

        var nameCount = command is null ? 0 : command.FindSubcommand(request) is null ? 1 : 2;
        for (var i = nameCount; i < request.Count; i++)
        {
            if (Quotes(text, request.GetExcerpt(i)))
            {
                return null;
            }
        }

        return error;
    }

    /// <summary>Returns the reply for which the content of a receipt stands.</summary>
    /// <param name="command">The command that the request names, or null if it is unknown.</param>
    public static Reply RecoverReply(byte[] logged, Command? command, Arguments request)
    {
        // A script can return any error, and is a data command.
        if (command is not { TakesOnlyData: true } && logged is [(byte)'-', .. var text, (byte)'\r', (byte)'\n'])
        {
            foreach (var (start, minArgumentCount, describe) in RequestErrors)
            {
                if (request.Count >= minArgumentCount && Ascii.Equals(text, start))
                {
                    var error = new ArrayBufferWriter<byte>();
                    Reply.Error(describe(request)).WriteTo(error, isResp3: false);
                    return new Reply(ReplyKind.Serialized, Text: error.WrittenMemory);
                }
            }
        }

        return new Reply(ReplyKind.Serialized, Text: logged);
    }

    // A match inside a word does not count, or an argument of one letter would hide nearly every error.
    private static bool Quotes(string error, string argument)
    {
        var start = ReplaceLineBreaks(argument[..Math.Min(argument.Length, MaxComparedChars)]);
        var text = ReplaceLineBreaks(error);
        for (var index = 0; start.Length > 0 && index < text.Length; index++)
        {
            index = text.IndexOf(start, index, StringComparison.OrdinalIgnoreCase);
            if (index < 0)
            {
                return false;
            }

            if (!IsInWord(index - 1) && (argument.Length > start.Length || !IsInWord(index + start.Length)))
            {
                return true;
            }
        }

        return false;

        bool IsInWord(int index) => index >= 0 && index < text.Length && char.IsAsciiLetterOrDigit(text[index]);
    }

    private static string ReplaceLineBreaks(string text) => text.Replace('\r', ' ').Replace('\n', ' ');
}
