using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Cli.Import;

/// <summary>Finds a server's search indexes, which no key brings along, and says how to create them again.</summary>
internal static class SearchIndexes
{
    private static readonly SearchValues<byte> UnquotedBytes =
        SearchValues.Create("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-.:"u8);

    /// <summary>Returns the indexes of all databases. Only KvStore tells their arguments and aliases.</summary>
    /// <returns>Null if the server does not list them, as to a user who may not ask.</returns>
    /// <exception cref="IOException">The server is unavailable.</exception>
    public static List<IndexDefinition>? Read(RespClient client)
    {
        // Redis has indexes only in database 0, but lists them in every database.
        var isKvStore = client.Execute("INFO", "server").ToText().Contains("server_name:kvstore");
        var indexes = new List<IndexDefinition>();
        var mayList = true;
        for (var database = 0; mayList && database < (isKvStore ? DatabaseCatalog.DatabaseCount : 1); database++)
        {
            // A user who may not select a database cannot copy its keys either.
            if (isKvStore && client.Execute("SELECT", $"{database}").Kind == ReplyKind.Error && database > 0)
            {
                continue;
            }

            var names = GetNames(client.Execute("FT._LIST"));
            mayList = names is not null;
            foreach (var name in names ?? [])
            {
                var info = isKvStore ? client.ExecuteAll(RespClient.Command("FT.INFO", name.Text))[0] : Reply.Null;
                indexes.Add(new(database, name.Text, GetList(info, "create_arguments"), GetList(info, "aliases")));
            }
        }

        if (isKvStore)
        {
            client.Execute("SELECT", $"{client.Database}");
        }

        return mayList ? indexes : null;
    }

    /// <summary>Returns the names in a reply to <c>FT._LIST</c>, or null if it does not tell.</summary>
    public static Reply[]? GetNames(Reply reply) =>
        reply.Items ?? (reply.ToText().StartsWith("ERR unknown command", StringComparison.Ordinal) ? [] : null);

    /// <summary>Returns the lines for the prompt of <c>redis-cli</c> that create the indexes with arguments.</summary>
    /// <param name="toTarget">Returns the target's number for a database.</param>
    public static List<string> FormatCommands(IEnumerable<IndexDefinition> indexes, Func<int, int> toTarget)
    {
        var lines = new List<string>();
        var databases = indexes.Where(index => index.Arguments.Count > 0).GroupBy(index => toTarget(index.Database));
        foreach (var database in databases.OrderBy(database => database.Key))
        {
            if (database.Key != 0)
            {
                lines.Add($"SELECT {database.Key}");
            }

            foreach (var index in database)
            {
                var arguments = string.Join(' ', OmitSkipInitialScan(index.Arguments).Select(Quote));
                lines.Add($"FT.CREATE {Quote(index.Name)} {arguments}");
                lines.AddRange(index.Aliases.Select(alias => $"FT.ALIASADD {Quote(alias)} {Quote(index.Name)}"));
            }
        }

        return lines;
    }

    /// <summary>Returns the text that presents the result of <see cref="FormatCommands"/>, if there is any.</summary>
    public static IEnumerable<string> Present(IReadOnlyList<string> commands) => commands.Count == 0
        ? []
        : commands.Select(command => $"  {command}")
            .Prepend("Search indexes are not copied. To create them on the target, enter these commands in redis-cli:");

    private static List<ReadOnlyMemory<byte>> GetList(Reply info, string name) =>
    [
        .. (info.Items ?? []).Chunk(2)
            .Where(pair => pair[0].ToText() == name)
            .SelectMany(pair => pair[^1].Items ?? [])
            .Select(item => item.Text),
    ];

    // The target gets its keys before the index, so with that option the index would stay empty.
    private static List<ReadOnlyMemory<byte>> OmitSkipInitialScan(IReadOnlyList<ReadOnlyMemory<byte>> arguments)
    {
        var kept = arguments.ToList();
        var position = 0;
        while (position < kept.Count - 1 && !IsNext("SCHEMA"u8))
        {
            if (IsNext("SKIPINITIALSCAN"u8))
            {
                kept.RemoveAt(position);
            }
            else if (IsNext("PREFIX"u8) || IsNext("STOPWORDS"u8))
            {
                _ = ushort.TryParse(kept[position + 1].Span, CultureInfo.InvariantCulture, out var count);
                position += 2 + count;
            }
            else
            {
                position += IsNext("FILTER"u8) ? 2 : 1;
            }
        }

        return kept;

        bool IsNext(ReadOnlySpan<byte> keyword) => Ascii.EqualsIgnoreCase(kept[position].Span, keyword);
    }

    private static string Quote(ReadOnlyMemory<byte> argument) =>
        argument.IsEmpty || argument.Span.ContainsAnyExcept(UnquotedBytes)
            ? $"\"{PrintableText.Escape(argument.Span).Replace("\"", "\\\"")}\""
            : Encoding.ASCII.GetString(argument.Span);
}
