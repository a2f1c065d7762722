using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>Serializes the lines of <c>MONITOR</c> output.</summary>
internal static class MonitorLine
{
    private const int MaxArguments = 1_000;
    private const int MaxArgumentBytes = 1_000;

    /// <summary>Returns the line for a request. An ellipsis marks each place where the request is truncated.</summary>
    /// <param name="nowMs">The time of the request, in Unix milliseconds.</param>
    public static byte[] Create(Arguments request, long nowMs, int database, string clientAddress)
    {
        var line = Begin(nowMs, database, clientAddress);
        for (var i = 0; i < Math.Min(request.Count, MaxArguments); i++)
        {
            var argument = request[i].Span;
            line.Append(" \"");
            foreach (var character in argument[..Math.Min(argument.Length, MaxArgumentBytes)])
            {
                AppendEscaped(line, (char)character);
            }

            line.Append(argument.Length > MaxArgumentBytes ? "…\"" : "\"");
        }

        return Finish(line.Append(request.Count > MaxArguments ? " …" : ""));
    }

    /// <summary>Returns the line that stands for the rest of a script's commands.</summary>
    public static byte[] CreateEllipsis(long nowMs, int database, string clientAddress) =>
        Finish(Begin(nowMs, database, clientAddress).Append(" …"));

    private static StringBuilder Begin(long nowMs, int database, string clientAddress) =>
        new($"+{nowMs / 1_000}.{nowMs % 1_000:000}000 [{database} {clientAddress}]");

    private static byte[] Finish(StringBuilder line) => Encoding.UTF8.GetBytes(line.Append("\r\n").ToString());

    private static StringBuilder AppendEscaped(StringBuilder line, char character) => character switch
    {
        '"' or '\\' => line.Append('\\').Append(character),
        '\n' => line.Append("\\n"),
        '\r' => line.Append("\\r"),
        '\t' => line.Append("\\t"),
        '\a' => line.Append("\\a"),
        '\b' => line.Append("\\b"),
        >= ' ' and <= '~' => line.Append(character),
        _ => line.Append($"\\x{(byte)character:x2}"),
    };
}
