using System.Text.Json.Serialization;

namespace KvStore.Node.Integrity;

/// <summary>The source-generated serializer for the progress that a scrub stores.</summary>
[JsonSerializable(typeof(ComparisonProgress))]
[JsonSerializable(typeof(FileScrubber.Progress), TypeInfoPropertyName = "FileProgress")]
internal sealed partial class ScrubJsonContext : JsonSerializerContext;
