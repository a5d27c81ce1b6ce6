"""The CSV file of the inventory, as LibreOffice opens it."""

import subprocess
import xml.etree.ElementTree as ET

from support.node import serving

HOSTILE = [
    "=1+1",
    '=HYPERLINK("http://example.org","x")',
    "+2+3",
    "-2+3",
    "@SUM(1,2)",
    " =1+1",
    "\t=1+1",
    "\r=1+1",
    'x","=1+1',
    "x;=1+1",
    "x\n=1+1",
    "007",
    "1e5",
    "2026-01-02",
    "TRUE",
    "café \u202e",
]


def test_libreoffice_reads_hostile_descriptions_as_text(tmp_path):
    with serving(tmp_path / "node") as server:
        kms = server.client()
        keys = [kms.create_key(Description=text)["KeyMetadata"]["Arn"] for text in HOSTILE]
        inventory = server.run("inventory", "--output", "csv").stdout
    file = tmp_path / "inventory.csv"
    # The last line shows that LibreOffice evaluates formulas here, and that the test would see it.
    file.write_text(inventory + 'control,,"=1+1"\r\n')
    profile = f"-env:UserInstallation=file://{tmp_path}/office"
    options = "--infilter=CSV:44/59/9,34,76,1,,1033,false,true,false,false,false,0,true"
    command = ["soffice", profile, "--headless", options, "--convert-to", "fods", file]
    subprocess.run(command, cwd=tmp_path, check=True, capture_output=True, timeout=240)

    def attribute(cell, name):
        return next((value for key, value in cell.attrib.items() if key.endswith(name)), None)

    rows = {}
    for row in ET.parse(file.with_suffix(".fods")).findall(".//{*}table-row"):
        cells = [c for c in row for _ in range(int(attribute(c, "columns-repeated") or 1))]
        rows["".join(cells[0].itertext()).strip()] = cells
    assert attribute(rows.pop("control")[2], "}formula")
    assert not any(attribute(cell, "}formula") for cells in rows.values() for cell in cells)
    for key in keys:
        assert attribute(rows[key][2], "}value-type") == "string"
        assert "Enabled" in "".join(rows[key][4].itertext())
