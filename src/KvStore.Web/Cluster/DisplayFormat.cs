using System.Text.Encodings.Web;
using System.Text.RegularExpressions;
using KvStore.Client;
using Microsoft.AspNetCore.Components;

namespace KvStore.Web.Cluster;

/// <summary>Formats values for display on the page.</summary>
internal static partial class DisplayFormat
{
    /// <summary>Formats a duration: <c>0.3 ms</c>, <c>41 ms</c>, <c>1.24 s</c>, <c>3 min 5 s</c>.</summary>
    public static string Duration(double seconds) => seconds switch
    {
        0 => "0 ms",
        < 0.01 => $"{seconds * 1000:0.0} ms",
        < 1 => $"{seconds * 1000:0} ms",
        < 60 => $"{seconds:0.0#} s",
        < 7200 => $"{Math.Floor(seconds / 60):N0} min {Math.Floor(seconds % 60)} s",
        _ => $"{seconds / 3600:N0} h",
    };

    /// <summary>Formats the age of an answer: <c>0 s ago</c>, <c>3 min 5 s ago</c>.</summary>
    public static string Age(TimeSpan age) =>
        age.TotalSeconds < 60 ? $"{(int)age.TotalSeconds} s ago" : $"{Duration(age.TotalSeconds)} ago";

    /// <summary>Formats the time until a key expires, without rounding: <c>none</c>, <c>2 h 5.125 s</c>.</summary>
    public static string Ttl(long? milliseconds)
    {
        if (milliseconds is not { } ms)
        {
            return "none";
        }

        (decimal Count, string Unit)[] parts =
            [(ms / 86_400_000, "d"), (ms / 3_600_000 % 24, "h"), (ms / 60_000 % 60, "min"), (ms % 60_000 / 1000m, "s")];
        var shown = parts.Where(part => part.Count > 0).DefaultIfEmpty(parts[^1]);
        return string.Join(' ', shown.Select(part => $"{part.Count:#,0.###}\u00a0{part.Unit}"));
    }

    /// <summary>Formats a size on disk: <c>42.0 KiB</c>, <c>41.0 MiB</c>, <c>1.2 GiB</c>.</summary>
    public static string Size(long bytes) => bytes switch
    {
        < 1 << 20 => $"{bytes / (double)(1 << 10):N1} KiB",
        < 1 << 30 => $"{bytes / (double)(1 << 20):N1} MiB",
        _ => $"{bytes / (double)(1 << 30):N1} GiB",
    };

    /// <summary>Describes a database: <c>41.0 MiB of 64.0 MiB. Keys are evicted by allkeys-lru.</c></summary>
    public static string DatabaseSize(DatabaseInfo database)
    {
        var limit = database.MaxBytes == 0 ? ", no limit"
            : database.IsShared ? $" of {Size(database.MaxBytes)} that it shares with other databases"
            : $" of {Size(database.MaxBytes)}";
        var policy = database.Policy == "noeviction" ? "No key is evicted" : $"Keys are evicted by {database.Policy}";
        return $"{Size(database.SizeBytes)}{limit}. {policy}.";
    }

    /// <summary>Formats a number with thousands separators: <c>1,204</c>, <c>3.2</c>.</summary>
    public static string Number(double number) => $"{number:#,0.#}";

    /// <summary>Formats a number of writes: <c>1 write</c>, <c>1,204 writes</c>.</summary>
    public static string WriteCount(long count) => $"{Number(count)} {(count == 1 ? "write" : "writes")}";

    /// <summary>Formats a rank from 1 to 20: <c>1st</c>, <c>2nd</c>, <c>3rd</c>, <c>4th</c>.</summary>
    public static string Ordinal(int rank) => rank switch
    {
        1 => "1st",
        2 => "2nd",
        3 => "3rd",
        _ => $"{rank}th",
    };

    /// <summary>Formats the kind of an alarm: <c>disk_full</c> becomes <c>Disk full</c>.</summary>
    public static string AlarmName(string kind) => char.ToUpperInvariant(kind[0]) + kind[1..].Replace('_', ' ');

    /// <summary>Formats a number for CSS or SVG: no separators, and at most two decimals.</summary>
    public static string CssNumber(double number) => $"{number:0.##}";

    /// <summary>Puts backticks around the names in a node's sentence, where the role has an article.</summary>
    public static string MarkNames(string text, ClusterStatus view) => WordRegex().Replace(
        text.Replace('`', '\''), word => view.Find(word.Value) is null ? word.Value : $"`{word.Value}`");

    /// <summary>
    /// HTML-encodes text and renders the spans between backticks as code. Node names are marked this way because a node
    /// named <c>leader</c> is not always the leader.
    /// </summary>
    public static MarkupString WithCodeSpans(string text)
    {
        var segments = text.Split('`')
            .Select(HtmlEncoder.Default.Encode)
            .Select((segment, index) => index % 2 == 0 ? segment : $"<code>{segment}</code>");
        return new MarkupString(string.Concat(segments));
    }

    [GeneratedRegex(@"(?<!\b([Tt]he|[Tt]his|[Aa]|[Nn]o|preferred|new|old|its) )(?<![\w-])\w([\w.-]*\w)?")]
    private static partial Regex WordRegex();
}
