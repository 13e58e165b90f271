//! Texts of the editor: its drafts and its syntax checks.

super::words! {
    SYNTAX: "Syntax", "语法";
    BY_NAME: "By the ending of the name", "按名称后缀";
    PLAIN: "Text, without a check", "文本（不检查）";
    KEYS: "Tab indents while you type. To leave the editor, press Esc and then Tab.", "输入时按 Tab 缩进。要离开编辑器，请先按 Esc，再按 Tab。";
    CONTROL_CHARACTER: "Control character", "控制字符";

    DRAFT_FOUND: "This browser has a draft that you have not saved.", "此浏览器中有你尚未保存的草稿。";
    DRAFT_RESTORED: "Your draft is restored. It is not saved yet.", "已恢复你的草稿，尚未保存。";
    SAVING_CREATES: "This item does not exist. Saving creates it.", "此条目不存在，保存将创建它。";
    RESTORE_DRAFT: "Restore the draft", "恢复草稿";
    DISCARD_DRAFT: "Discard", "丢弃";
    ASK_DISCARD: "Discard your changes?", "要丢弃你的修改吗？";
    DRAFT_NOT_KEPT: "This browser cannot store a draft. Copy your text before you leave the page.", "此浏览器无法存储草稿。离开页面前请先复制你的内容。";

    invalid(syntax, line): "Invalid {syntax} in line {line}:", "{syntax} 第 {line} 行有误：";
    ANYWAY: "Save anyway. Applications may fail to read this value.", "仍然保存。应用可能无法读取此内容。";
    UNCHECKED: "The value is too large for the syntax check.", "内容过大，无法检查语法。";
    NOT_UTF8: "The text is not UTF-8.", "内容不是 UTF-8 编码。";
    character(code): "The character {code} is not allowed.", "不允许使用字符 {code}。";
    too_deep(limit): "The nesting is deeper than {limit} levels.", "嵌套超过 {limit} 层。";
    expands(limit): "Aliases or entities expand to more than {limit} nodes.", "别名或实体展开后超过 {limit} 个节点。";
    TAB: "A tab is not allowed here. Use spaces.", "此处不允许使用制表符，请改用空格。";
    wide_space(code): "The line is indented with {code}, which counts as text. Use plain spaces.",
        "此行用 {code} 缩进，该字符会被当作文本。请改用半角空格。";
    duplicate_key(key): "Duplicate key \"{key}\".", "键“{key}”重复。";
    UNKNOWN_ALIAS: "The alias has no complete anchor before it in this document.", "本文档中，此别名之前没有完整的锚点。";
    unknown_tag(tag): "Unknown tag {tag}. Put a text that starts with ! in quotes.", "未知标签 {tag}。以 ! 开头的文本须加引号。";
    MERGED_SCALAR: "The key << needs a mapping, or a list of mappings.", "键 << 的值须为映射或映射的列表。";
    UNICODE_ESCAPE: "Malformed \\uxxxx encoding. Write \\\\ for a backslash.", "\\uxxxx 转义格式有误。反斜杠须写成 \\\\。";
    ONE_ROOT: "The document needs exactly one root element, and no text outside of it.", "文档须有且只有一个根元素，根元素之外不能有文本。";
    UNCLOSED: "The element has no end tag.", "此元素缺少结束标签。";
    LATE_DECLARATION: "The declaration must be at the very start of the document.", "声明必须位于文档的最开头。";
    JOINED_ATTRIBUTES: "Attributes need a space between them.", "属性之间须有空格。";
    invalid_name(name): "\"{name}\" is not a valid name of an element or attribute.", "“{name}”不是有效的元素名或属性名。";
    unescaped(text): "{text} must be escaped here. Write &amp; for &, &lt; for <, and &gt; for >.",
        "此处的 {text} 须转义：& 写成 &amp;，< 写成 &lt;，> 写成 &gt;。";
    unknown_entity(name): "The entity &{name}; is not declared.", "实体 &{name}; 未声明。";
}
