using Aspire.Hosting.ApplicationModel;

namespace KvStore.Hosting;

/// <summary>A value in which Compose substitutes variables. In a plain string, <c>$</c> is only a character.</summary>
internal sealed record ComposeText(string ValueExpression) : IManifestExpressionProvider
{
    public static string Escape(string text) => text.Replace("$", "$$", StringComparison.Ordinal);

    public static string GetVariableName(string name) => name.Replace('-', '_').ToUpperInvariant();

    public static string FormatVariable(string name, string? defaultValue) =>
        $"${{{GetVariableName(name)}:-{Escape(defaultValue ?? "")}}}";
}
