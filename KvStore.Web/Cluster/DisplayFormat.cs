using System.Text.Encodings.Web;
using Microsoft.AspNetCore.Components;

namespace KvStore.Web.Cluster;

/// <summary>Numbers as the page writes them.</summary>
internal static class DisplayFormat
{
    /// <summary>
    /// A duration in the unit that suits it: <c>0.3 ms</c>, <c>41 ms</c>, <c>1.24 s</c>, <c>3 min 5 s</c>.
    /// </summary>
    public static string Duration(double seconds) => seconds switch
    {
        0 => "0 ms",
        < 0.01 => $"{seconds * 1000:0.0} ms",
        < 1 => $"{seconds * 1000:0} ms",
        < 60 => $"{seconds:0.0#} s",
        _ => $"{Math.Floor(seconds / 60):N0} min {seconds % 60:0} s",
    };

    /// <summary>A number for a person: <c>1,204</c>, <c>3.2</c>.</summary>
    public static string Number(double number) => $"{number:#,0.#}";

    /// <summary>A count with its noun: <c>1 write</c>, <c>1,204 writes</c>.</summary>
    public static string Count(long count, string one, string many) => $"{Number(count)} {(count == 1 ? one : many)}";

    /// <summary>A place: <c>1st</c>, <c>2nd</c>, <c>3rd</c>, <c>4th</c>.</summary>
    public static string Place(int place) => place switch { 1 => "1st", 2 => "2nd", 3 => "3rd", _ => $"{place}th" };

    /// <summary>A number as CSS and SVG want it.</summary>
    public static string Css(double number) => $"{number:0.##}";

    /// <summary>
    /// A text in which names of nodes stand between backticks, since one of them may be called <c>leader</c>.
    /// </summary>
    public static MarkupString Marked(string text) => new(string.Concat(
        text.Split('`')
            .Select(HtmlEncoder.Default.Encode)
            .Select((part, i) => i % 2 == 0 ? part : $"<code>{part}</code>")));
}
