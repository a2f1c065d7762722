namespace KvStore.Cli.Import;

/// <summary>Data that could not be imported.</summary>
/// <param name="Key">The key's name, or null for anything else, such as a function library or a database.</param>
internal sealed record MissingData(string? Key, string Reason);
